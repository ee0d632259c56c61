/* Replaces libc's _exit in the instrumented program of pgo.sh. A node ends with _exit, which skips the handler that
   writes the profile. */
#include <sys/syscall.h>
#include <unistd.h>

int __llvm_profile_write_file();

/* This reference links the runtime's initialisation, which reads LLVM_PROFILE_FILE. */
extern int __llvm_profile_runtime;
int *const baton_profile_runtime = &__llvm_profile_runtime;

void _exit(int status) {
    __llvm_profile_write_file();
    while (true) syscall(SYS_exit_group, status);
}

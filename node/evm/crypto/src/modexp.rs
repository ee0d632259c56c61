//! Modular exponentiation on AWS-LC's big numbers, which `aws-lc-rs` does not wrap.
#![expect(unsafe_code, reason = "calls of a C library")]

use std::ptr::{self, NonNull};

use aws_lc_sys::{BIGNUM, BN_CTX_free, BN_CTX_new, BN_bin2bn, BN_bn2bin_padded, BN_free, BN_mod_exp};

/// The product of the sizes of exponent and modulus, in bytes, from which the library's set-up pays.
const MIN_WORK: usize = 192;

/// Returns whether the library beats revm's code. It is up to seven times as slow if the modulus is even, or fits
/// in 64 bits.
pub(crate) fn is_faster(exponent: &[u8], modulus: &[u8]) -> bool {
    let size = |number: &[u8]| number.iter().skip_while(|byte| **byte == 0).count();
    let is_odd = modulus.last().is_some_and(|byte| byte % 2 == 1);
    is_odd && size(modulus) > size_of::<u64>() && size(exponent).saturating_mul(size(modulus)) >= MIN_WORK
}

/// Returns the power in as many bytes as the modulus has. All numbers are big-endian.
///
/// Returns `None` if the library refuses the numbers, as it does a very long modulus.
pub(crate) fn modexp(base: &[u8], exponent: &[u8], modulus: &[u8]) -> Option<Vec<u8>> {
    let mut bytes = vec![0; modulus.len()];
    let base = Number::new(base)?;
    let exponent = Number::new(exponent)?;
    let modulus = Number::new(modulus)?;
    let power = Number::new(&[])?;
    // SAFETY: The four numbers are distinct and outlive the calls. The context is used only if it was allocated, and
    // is freed once. The library writes exactly the given number of bytes, or fails.
    let is_done = unsafe {
        let context = NonNull::new(BN_CTX_new())?.as_ptr();
        let status = BN_mod_exp(power.raw(), base.raw(), exponent.raw(), modulus.raw(), context);
        BN_CTX_free(context);
        status == 1 && BN_bn2bin_padded(bytes.as_mut_ptr(), bytes.len(), power.raw()) == 1
    };
    is_done.then_some(bytes)
}

/// A number that the library has allocated.
struct Number(NonNull<BIGNUM>);

impl Number {
    fn new(bytes: &[u8]) -> Option<Self> {
        // SAFETY: The library reads only the slice. Given a null pointer, it allocates a new number.
        NonNull::new(unsafe { BN_bin2bn(bytes.as_ptr(), bytes.len(), ptr::null_mut()) }).map(Self)
    }

    const fn raw(&self) -> *mut BIGNUM {
        self.0.as_ptr()
    }
}

impl Drop for Number {
    fn drop(&mut self) {
        // SAFETY: This value is the number's only owner.
        unsafe { BN_free(self.raw()) };
    }
}

//! Generates the protobuf types from `proto/`.

fn main() {
    println!("cargo::rerun-if-changed=proto");
}

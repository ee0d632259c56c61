//! Stops a build without `--cfg tokio_unstable` early, with one error that says what to add.

const ADVICE: &str = r#"baton-sim seeds tokio's scheduler, which is an unstable tokio feature.
Add these two lines to `.cargo/config.toml` in your workspace:
    [build]
    rustflags = ["--cfg", "tokio_unstable"]
If the variable RUSTFLAGS is set, it replaces that setting: add `--cfg tokio_unstable` to it."#;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var_os("CARGO_CFG_TOKIO_UNSTABLE").is_none() {
        ADVICE.lines().for_each(|line| println!("cargo::error={line}"));
    }
}

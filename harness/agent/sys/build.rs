//! Stops a build for another operating system, and says what to do instead.
//!
//! The dependencies that cannot be compiled there are only listed for Linux, so this is the first error.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let system = std::env::var("CARGO_CFG_TARGET_OS").expect("set by cargo");
    let remedy = match system.as_str() {
        "linux" => return,
        "macos" => "in a Linux virtual machine, such as one of Lima",
        "windows" => "in WSL 2, or in a Linux virtual machine",
        _ => "in a Linux virtual machine",
    };
    println!(
        "cargo::error=Ordeal runs only on Linux, not on {system}; build and run it {remedy}. \
         See \"macOS and Windows\" in docs/install.md."
    );
}

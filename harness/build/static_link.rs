//! Links the programs that run on hosts statically, so that they do not depend on a host's C library.
//!
//! `cargo install` cannot set `crt-static` for single programs. So these get a folder in front of the linker's path, in which each
//! shared library that Rust asks for is a linker script that names the static one.

use std::path::Path;
use std::process::Command;
use std::{env, fs};

const PROGRAMS: [&str; 2] = ["ordeal-injector", "ordeal-node"];
const LIBRARIES: [&str; 7] = ["gcc_s", "util", "rt", "pthread", "m", "dl", "c"];

/// Before 2.34, a static program needs the shared glibc to look up names.
const TRIAL: &str = "#include <stdio.h>\n#if !__GLIBC_PREREQ(2, 34)\n#error\n#endif\nint main(void) { return puts(\"\"); }\n";

pub(crate) fn arrange(folder: &Path) {
    println!("cargo::rustc-check-cfg=cfg(static_glibc)");
    let setting = |name| env::var(name).unwrap_or_default();
    if setting("DEBUG") == "false" {
        // Symbols would be a large part of what each new host gets.
        println!("cargo::rustc-link-arg-bin=ordeal-injector=-Wl,--strip-all");
    }
    if setting("CARGO_CFG_TARGET_OS") != "linux" || setting("CARGO_CFG_TARGET_ENV") != "gnu" {
        return;
    } else if setting("CARGO_CFG_TARGET_FEATURE").contains("crt-static") {
        return println!("cargo::rustc-cfg=static_glibc");
    }
    let write = |name: &str, text| {
        fs::write(folder.join(name), text).expect("the build folder is writable");
    };
    for library in LIBRARIES {
        write(
            &format!("lib{library}.so"),
            "GROUP(-l:libm.a -l:libc.a -l:libgcc.a -l:libgcc_eh.a)\n",
        );
    }
    write("trial.c", TRIAL);
    let arguments = [format!("-L{}", folder.display()), "-static-pie".into()];
    let mut trial = Command::new(env::var("RUSTC_LINKER").unwrap_or("cc".into()));
    trial
        .current_dir(folder)
        .args([
            "trial.c",
            "-fPIE",
            "-pie",
            "-nodefaultlibs",
            "-Wl,-Bdynamic",
            "-lc",
        ])
        .args(&arguments);
    if !trial.output().is_ok_and(|it| it.status.success()) {
        return println!(
            "cargo::warning=hosts will need this machine's glibc or a newer one, because the linker has no static glibc of version \
             2.34 or later; some distributions have it in the package glibc-static"
        );
    }
    println!("cargo::rustc-cfg=static_glibc");
    for program in PROGRAMS {
        for argument in &arguments {
            println!("cargo::rustc-link-arg-bin={program}={argument}");
        }
    }
}

//! Keeps secrets on the command line out of the process list, which every user of the machine can read.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::LazyLock;

use procfs::ProcResult;
use procfs::process::Process;

use super::{mask_arguments, secrets_in_argument};

/// The arguments as they were typed. `std::env::args` reads the memory that [`hide`] overwrites.
static TYPED: LazyLock<Vec<String>> = LazyLock::new(|| {
    let arguments = std::env::args_os().skip(1);
    let texts = arguments.map(|argument| argument.to_string_lossy().into_owned());
    texts.collect()
});

/// The arguments of this process, without secrets. It need not know their values yet.
pub fn typed_arguments() -> String {
    mask_arguments(TYPED.iter())
}

/// Overwrites the values of the arguments that have a secret, in the memory from which the kernel lists them.
///
/// Call it after the arguments are parsed, and again when more names are known to be those of secrets.
pub fn hide() -> Result<(), String> {
    overwrite().map_err(|error| {
        format!("cannot hide a secret from the process list: {error}; pass it as NAME:env=VARIABLE")
    })
}

fn overwrite() -> ProcResult<()> {
    let has_secret = |argument: &&String| !secrets_in_argument(argument).is_empty();
    let secret_arguments: Vec<&String> = TYPED.iter().filter(has_secret).collect();
    if secret_arguments.is_empty() {
        return Ok(());
    }

    let start = Process::myself()?.stat()?.arg_start;
    let mut address = start.ok_or(procfs::ProcError::Incomplete(None))?;
    let memory = File::options().write(true).open("/proc/self/mem")?;
    for listed in std::fs::read("/proc/self/cmdline")?.split(|byte| *byte == 0) {
        let argument = secret_arguments.iter().find(|it| it.as_bytes() == listed);
        if let Some((_, value)) = argument.and_then(|argument| super::setting_in(argument)) {
            let value_offset = (listed.len() - value.len()) as u64;
            memory.write_all_at(&vec![b'*'; value.len()], address + value_offset)?;
        }
        address += listed.len() as u64 + 1;
    }
    Ok(())
}

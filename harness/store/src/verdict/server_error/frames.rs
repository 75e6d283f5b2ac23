//! Finds the first function of the program's own in a stack trace.
//!
//! A function is the program's own unless it belongs to the language's runtime or standard library, or only reports
//! the errors of its callers. Other libraries count as the program's, because many systems under test are libraries.

use super::line::capture;
use super::pattern;

/// The most frames that a logger or a handler of panics puts on a stack.
const REPORTING_FRAMES_MAX: usize = 16;

#[derive(Debug)]
struct Frame {
    function: String,
    is_of_runtime: bool,
}

pub(super) fn first_own(trace: &str) -> Option<String> {
    let languages = [java, python, node, go, native];
    trace.split("\ngoroutine ").find_map(|stack| {
        let frames = languages
            .iter()
            .map(|read| read(stack))
            .find(|it| !it.is_empty())?;
        let raises = pattern!(r"(?i)(^|[.:])(d?panic|fatal)(f|ln|w)?$");
        let mut top = frames.iter().take(REPORTING_FRAMES_MAX);
        let origin = top.rposition(|it| raises.is_match(&it.function));
        let asserts = pattern!(
            r"(?i)(^|[.:])_*(\w*assert\w*|must\d?|die|abort|checkErr(or)?|Preconditions\.\w+)$"
        );
        let mut callers = frames.into_iter().skip(origin.map_or(0, |at| at + 1));
        let own = callers.find(|it| !it.is_of_runtime && !asserts.is_match(&it.function))?;
        Some(own.function)
    })
}

fn java(stack: &str) -> Vec<Frame> {
    let frame = pattern!(r"(?m)^(?:\s+at (?:\S+/)?|# [Jj] .*? )((?:\w+\.)*)([\w$]+\.[\w$<>]+)\(");
    let frames = frame.captures_iter(stack).map(|found| Frame {
        function: pattern!(r"lambda\$|\$\d+")
            .replace_all(&found[2], "")
            .into(),
        is_of_runtime: pattern!(r"^(javax?|jdk|(com\.)?sun|kotlin|scala)\.").is_match(&found[1]),
    });
    frames.collect()
}

fn python(stack: &str) -> Vec<Frame> {
    let frame = pattern!(r#"File "(.*)", line \d+,? in (\S+)"#);
    let library = pattern!(r"^<frozen |/lib(64)?/python[\d.]+/");
    let current = stack.rsplit("\nCurrent thread ").next().unwrap_or(stack);
    let frames = frame.captures_iter(current).map(|found| Frame {
        function: found[2].to_owned(),
        is_of_runtime: library.is_match(&found[1]) && !found[1].contains("-packages/"),
    });
    let mut frames: Vec<Frame> = frames.collect();
    if !stack.contains("most recent call first") {
        frames.reverse();
    }
    frames
}

fn node(stack: &str) -> Vec<Frame> {
    let frame = pattern!(
        r"(?m)^ +at (?:async |new )?(?:(\S+) (?:\[.*\] )?\()?(node:|internal/)?\S*?([^/\s]+\.[cm]?[jt]s):\d+:\d+"
    );
    let frames = frame.captures_iter(stack).map(|found| {
        let name = found.get(1).map(|it| it.as_str());
        Frame {
            function: name
                .filter(|it| !it.ends_with("<anonymous>"))
                .unwrap_or(&found[3])
                .to_owned(),
            is_of_runtime: found.get(2).is_some(),
        }
    });
    frames.collect()
}

fn go(stack: &str) -> Vec<Frame> {
    let frame = pattern!(r"(?m)^ *(\S+?)(?:\([^()\n]*\))?\n\s+\S+\.(?:go|s):\d");
    let library = pattern!(concat!(
        r"^(archive|bufio|bytes|compress|container|context|crypto|database|encoding|errors|fmt|hash|internal|io|iter|log",
        r"|maps|math|net|os|path|reflect|regexp|runtime|slices|sort|strconv|strings|sync|syscall|text|time|unicode)[./]",
    ));
    let frames = frame.captures_iter(stack).map(|found| {
        // The version of a module and the number of a closure differ between builds.
        let name = pattern!(r"/v\d+\b|\[\.\.\.\]|(\.(func|gowrap|deferwrap)?\d+)+$")
            .replace_all(&found[1], "");
        Frame {
            function: name.rsplit('/').next().unwrap_or_default().to_owned(),
            is_of_runtime: library.is_match(&name),
        }
    });
    frames.collect()
}

/// The frames that sanitizers, glog, Rust and the JVM print, and the function in a failed assertion of C.
fn native(stack: &str) -> Vec<Frame> {
    let frame = pattern!(concat!(
        r"^\s+#\d+ (?:0x\w+ +(?:in )?)?(.+?)(?: \S*[/.]\S*(?: \(.*)?| <null>.*)?$",
        r"|^\s+@\s+0x\w+\s+(?:\d+\s+)?(.+)",
        r"|^\s+\d+: +(?:0x\w+ - )?(<.+::.+|[\w\[\]]+::.+)",
        r"|^# [CV] +\[.*?\] +(.+)\+0x|^# [CV] +\[(.+)\+0x",
        r"|:\d+: (.+): Assertion ",
    ));
    let runtime = pattern!(
        r"^(__|_start$|(std|core|alloc|anyhow|backtrace|google|absl|logging)::|(new|delete|raise|gsignal|pthread_\w+|mem(cpy|move|set|cmp)|malloc|free)\b)"
    );
    let library =
        pattern!(r"libsanitizer/|compiler-rt/|sysdeps/|\(\S*lib([a-z]+san|c|stdc\+\+)\.so");
    let frames = stack.lines().filter_map(|line| {
        let symbol = capture(frame, line)?;
        let function = function_of(symbol)?;
        Some(Frame {
            is_of_runtime: runtime.is_match(&function)
                || library.is_match(line)
                // A trait of Rust's library, for one of its primitive types.
                || pattern!(r"^<[^:]* as (core|std|alloc)\b").is_match(symbol),
            function,
        })
    });
    frames.collect()
}

/// A symbol of C++ or Rust without its result, parameters, type arguments and hash.
fn function_of(symbol: &str) -> Option<String> {
    let noise = pattern!(
        r"\(anonymous namespace\)::|::\{+closure[^}]*\}+|::h[0-9a-f]{16}$|\[[0-9a-f]{8,}\]|\[abi:\w+\]"
    );
    let symbol = noise.replace_all(symbol, "");
    // `<Type as Trait>::method` becomes `Type::method`.
    let symbol = pattern!(r"^(<+)&?(?:mut )?([\w:]+)").replace(&symbol, "$2$1");
    let mut depth = 0_usize;
    let mut name = String::new();
    for letter in symbol.chars() {
        match letter {
            '<' => depth += 1,
            '>' => depth = depth.saturating_sub(1),
            '(' if depth == 0 => break,
            _ if depth == 0 => name.push(letter),
            _ => {}
        }
    }
    let name = name.split_whitespace().next_back()?;
    Some(name.trim_matches([':', '*', '&']).to_owned())
}

//! The values that Compose gives variables without quotes. It reads them as YAML 1.1 does: `022` is 18, and `1.0` is 1.

use ordeal_yaml::source::{Source, Step, YamlError};
use serde_json::Value;

/// Replaces the unquoted numbers under `environment` and `build.args` of a file's services.
pub(super) fn convert(document: &mut Value, source: &Source) -> Result<(), YamlError> {
    let services = document.get_mut("services").and_then(Value::as_object_mut);
    for (service, keys) in services.into_iter().flatten() {
        for place in ["/environment", "/build/args"] {
            let variables = keys.pointer_mut(place).and_then(Value::as_object_mut);
            for (name, value) in variables.into_iter().flatten() {
                let steps = ["services", service]
                    .into_iter()
                    .chain(place.split('/').skip(1));
                let path: Vec<Step> = steps.chain([name.as_str()]).map(Step::from).collect();
                let spelling = source.spelling(&path).unwrap_or_default();
                if let Some(text) = number(&spelling) {
                    *value = text.into();
                } else if is_date(&spelling) {
                    let why = "Compose rewrites a date without quotes; put it in quotes";
                    return Err(source.error(&path, why));
                }
            }
        }
    }
    Ok(())
}

fn is_date(text: &str) -> bool {
    let (day, time) = text.split_once(['T', 't', ' ']).unwrap_or((text, "::"));
    let parts: Vec<_> = day.split('-').map(str::parse::<u16>).collect();
    matches!(parts[..], [Ok(1000..=9999), Ok(1..=12), Ok(1..=31)]) && time.matches(':').count() >= 2
}

fn number(text: &str) -> Option<String> {
    let plain = text.replace('_', "").to_lowercase();
    let digits = plain.strip_prefix(['-', '+']).unwrap_or(&plain);
    if text.starts_with('_') || !digits.starts_with(|it: char| it.is_ascii_digit() || it == '.') {
        return None;
    }
    let prefixes = [("0x", 16), ("0o", 8), ("0b", 2), ("0", 8), ("", 10)];
    let (digits, radix) = prefixes
        .iter()
        .find_map(|(prefix, radix)| Some((digits.strip_prefix(prefix)?, *radix)))?;
    if let Ok(size) = u64::from_str_radix(digits, radix)
        && !digits.starts_with('+')
    {
        let size = i128::from(size);
        return Some(if plain.starts_with('-') { -size } else { size }.to_string());
    }
    let float: f64 = plain.parse().ok()?;
    let scientific = format!("{float:e}");
    let (mantissa, exponent) = scientific.split_once('e')?;
    // As Go prints it.
    Some(match exponent.parse::<i32>().ok()? {
        -4..6 => float.to_string(),
        exponent => format!("{mantissa}e{exponent:+03}"),
    })
}

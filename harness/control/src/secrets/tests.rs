use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use super::*;

#[test]
fn secrets_are_masked_in_text_and_in_json() {
    add("correct \"horse\"");
    assert_eq!(mask("it is correct \"horse\"."), "it is ********.");
    let json = serde_json::json!({"password": "correct \"horse\""});
    let masked: serde_json::Value = serde_json::from_str(&mask(&json.to_string())).unwrap();
    assert_eq!(masked["password"], MASK);
}

#[test]
fn encoded_secrets_are_masked() {
    let secret = "p@ss/w rd-é?>";
    add(secret);
    for form in [
        "p%40ss%2Fw%20rd-%C3%A9%3F%3E",
        "p%40ss/w+rd-%c3%a9%3f%3e",
        &STANDARD.encode(secret),
    ] {
        assert_eq!(mask(form), MASK);
    }
    for user in ["a", "ab", "abc"] {
        let header = STANDARD.encode(format!("{user}:{secret}\n"));
        assert!(
            mask(&header).replace(MASK, "").len() <= 10,
            "{}",
            mask(&header)
        );
    }
}

#[test]
fn masked_yaml_is_still_yaml() {
    add("it's-private");
    assert_eq!(mask_yaml("a: it's-private # why"), "a: '********' # why");
    let masked = mask_yaml(r#"[it's-private, 'it''s-private', it's-private/x, "it\x27s-private"]"#);
    let read: Vec<String> = ordeal_yaml::parse(&masked).unwrap();
    assert_eq!(read, [MASK, MASK, "********/x", MASK]);
}

#[test]
fn private_keys_are_masked_and_certificates_are_not() {
    let block = |label, body| format!("a -----BEGIN {label}-----{body}-----END {label}----- z");
    let public = block("CERTIFICATE", "\nYWJj\n");
    let both = |body| format!("{public}{}{public}", block("EC PRIVATE KEY", body));
    assert_eq!(mask_keys(&both("\nZGVm\n")), both(MASK));
}

/// Weak secrets would be masked in the texts of other tests, so these are not global.
fn knowing(secret: &str) -> Known {
    let mut known = Known::default();
    known.add(secret);
    known
}

#[test]
fn a_weak_secret_is_masked_after_its_name() {
    for secret in ["x", "42", "test", "password", "12345678"] {
        let known = knowing(secret);
        for text in [
            "--set system.password=@ --seed 7",
            "with: {db_password: @, port: 7}",
            r#"{"password": "@"}"#,
            r#""{\"password\":\"@\"}""#,
            "run --requirepass '@'",
            "amqp://me:@\u{40}mq/",
        ] {
            let with = |value| text.replacen('@', value, 1);
            assert_eq!(known.mask(&with(secret), Words::Long), with(MASK));
        }
    }
}

#[test]
fn a_weak_secret_leaves_the_keys_numbers_and_paths_of_json_alone() {
    let stored = json!({
        "name": "test", "file": "/srv/test/register/test.yaml", "seed": 42, "token": 42, "at_ns": 12_345_678,
        "workload": ["register"], "password": null, "started": "2027-01-01T10:42:42Z", "valid": true,
    });
    let text = serde_json::to_string_pretty(&stored).unwrap();
    for secret in [
        "t", "42", "test", "register", "password", "12345678", "\"", ":", "null",
    ] {
        assert_eq!(knowing(secret).mask(&text, Words::Long), text, "{secret}");
    }
}

#[test]
fn a_weak_secret_is_masked_as_a_whole_word_of_a_log() {
    let known = knowing("42");
    let log = "10:42:07.42 in /data/42 at 10.0.0.42 after 420 ms: me:42 said 42.";
    assert_eq!(
        known.mask(log, Words::All),
        "10:42:07.42 in /data/42 at 10.0.0.42 after 420 ms: me:******** said ********."
    );
}

#[test]
fn a_command_line_loses_secrets_that_are_not_known_yet() {
    let typed = [
        "--set",
        "password=two words",
        "--set=token=t",
        "url=pg://me:pw@db",
        "password:env=DB_PASSWORD",
        "keys=5",
    ];
    assert_eq!(
        mask_arguments(typed.iter()),
        "--set password=******** --set=token=******** url=pg://me:********@db password:env=DB_PASSWORD keys=5"
    );
}

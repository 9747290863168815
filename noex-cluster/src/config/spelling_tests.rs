//! Tests of settings as people save and type them.

use std::fs;
use std::time::Duration;

use super::tests::from_vars;
use super::{ClusterConfig, Jitter, ValidConfig};
use crate::secret::{Concern, Keyring, LinkKey, Secret};

const SECRET: &str = "5f1c9e07b3d84a62c0e97f3b18d6a452";
const OLDER: &str = "e80b4d19c7a35f62091dbe7c4a83f506";

/// The ways in which shells, editors and env files pad a value.
const PADDINGS: [(&str, &str); 7] = [
    ("", " "),
    (" ", ""),
    ("", "\r"),
    ("\u{feff}", ""),
    ("", "\u{a0}\n"),
    ("\"", "\"\r"),
    ("'", "'"),
];

fn valid<const N: usize>(vars: [(&str, &str); N]) -> ValidConfig {
    from_vars(vars).unwrap().validate().unwrap()
}

fn refusal<const N: usize>(vars: [(&str, &str); N]) -> String {
    from_vars(vars).unwrap().validate().unwrap_err().to_string()
}

/// Returns the keys of a secret file with this text, or the error, with `PATH` for the file.
fn keys_of_file(text: impl AsRef<[u8]>) -> Result<Keyring, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(file.path(), text).unwrap();
    let config = ClusterConfig::new("a").secret_file(file.path());
    match config.and_then(ClusterConfig::validate) {
        Ok(config) => Ok(config.keys),
        Err(error) => Err(error
            .to_string()
            .replace(file.path().to_str().unwrap(), "PATH")),
    }
}

fn has_only(keys: &Keyring, secrets: &[&str]) -> bool {
    let mark = |secret: &&str| LinkKey::new("noex", &Secret::new(*secret)).mark();
    keys.marks() == Vec::from_iter(secrets.iter().map(mark))
}

/// The text in the encodings that editors and shells write.
fn encodings(text: &str) -> [Vec<u8>; 4] {
    let marked = format!("\u{feff}{text}");
    [
        text.into(),
        marked.clone().into(),
        marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ]
}

#[test]
fn padding_changes_no_variable() {
    let vars = [
        ("HOSTNAME", "a"),
        ("NOEX_LISTEN", "127.0.0.2"),
        ("NOEX_PORT", "4370"),
        ("NOEX_ADVERTISE", "pod.svc:4371"),
        ("NOEX_SEEDS", "b@h:1,[::1]:2"),
        ("NOEX_INSECURE", "true"),
        ("NOEX_PRESET", "lan"),
        ("NOEX_OBSERVERS", "3"),
        ("NOEX_JOIN_TIMEOUT", "3s"),
        ("NOEX_RECONNECT_JITTER", "off"),
        ("NOEX_MEMORY_BUDGET", "1GiB"),
        ("NOEX_NAME", ""),
        ("NOEX_CONFIG", ""),
        ("NOEX_SECRET_FILE", ""),
        ("NOEX_PREVIOUS_SECRETS", ""),
        ("NOEX_MISS_THRESHOLD", ""),
    ];
    for (before, after) in PADDINGS {
        let padded = vars.map(|(name, value)| (name, format!("{before}{value}{after}")));
        let padded = valid(padded.each_ref().map(|(name, value)| (*name, &**value)));
        assert_eq!(format!("{padded:?}"), format!("{:?}", valid(vars)));
    }
}

#[test]
fn words_and_units_are_read_in_their_usual_spellings() {
    let config = valid([
        ("NOEX_LISTEN", "0.0.0.0"),
        ("NOEX_INSECURE", "True"),
        ("NOEX_PRESET", "LAN"),
        ("NOEX_JOIN_TIMEOUT", "1m30s"),
        ("NOEX_RECONNECT_BASE_DELAY", "1.5s"),
        ("NOEX_RECONNECT_JITTER", "False"),
        ("NOEX_MEMORY_BUDGET", "512Mi"),
    ]);
    assert_eq!(config.heartbeat_interval, Duration::from_secs(3));
    assert_eq!(config.join_timeout, Duration::from_secs(90));
    assert_eq!(config.reconnect.base, Duration::from_millis(1_500));
    assert_eq!(config.reconnect.jitter, Jitter::Off);
    assert_eq!(config.memory_budget, 512 << 20);
    assert_eq!(valid([("NOEX_PRESET", "Multi_Region")]).miss_threshold, 4);
}

#[test]
fn seeds_are_read_in_the_usual_forms_of_a_list() {
    for list in [
        "[::1]:1, b:2,",
        "[::1]:1 b:2",
        "[::1]:1;b:2",
        "[::1]:1\r\nb:2\r\n",
        "\"[::1]:1\",\"b:2\"",
        "[\"[::1]:1\", \"b:2\"]",
        "[[::1]:1 b:2]",
    ] {
        let config = from_vars([("NOEX_SEEDS", list)]).unwrap();
        assert_eq!(config.seeds, ["[::1]:1", "b:2"], "{list}");
    }
}

#[test]
fn the_variables_of_a_service_link_count_as_unset() {
    let config = valid([
        ("HOSTNAME", "pod-1"),
        ("NOEX_PORT", "tcp://10.96.0.7:80"),
        ("NOEX_NAME", "/web/noex"),
        ("NOEX_CLUSTER_NAME", "/web/noex-cluster"),
    ]);
    let read = (&*config.name, config.port, &*config.cluster_name);
    assert_eq!(read, ("pod-1", 4369, "noex"));
}

#[test]
fn the_cluster_name_stays_as_it_is_written() {
    for name in ["shop\r", "\"shop\"", " "] {
        assert_eq!(valid([("NOEX_CLUSTER_NAME", name)]).cluster_name, name);
    }
}

/// Release 0.1.9 has this key too, beside that of the padded secret.
#[test]
fn a_padded_secret_has_only_the_key_of_the_trimmed_one() {
    for (before, after) in PADDINGS {
        let written = format!("{before}{SECRET}{after}");
        let keys = valid([("NOEX_SECRET", &written)]).keys;
        assert!(has_only(&keys, &[SECRET]), "{written:?}");
        assert!(has_only(&keys_of_file(&written).unwrap(), &[SECRET]));
    }
}

#[test]
fn previous_secrets_are_read_in_the_usual_forms_of_a_list() {
    for list in ["A, B", "A,B,", "\"A,B\"", "'A', 'B'\r"] {
        let list = list.replace('A', SECRET).replace('B', OLDER);
        let current = ("NOEX_SECRET", "93d0a7c1e65b48f2");
        let keys = valid([current, ("NOEX_PREVIOUS_SECRETS", &list)]).keys;
        assert!(has_only(&keys, &[current.1, SECRET, OLDER]), "{list}");
    }
}

#[test]
fn padding_does_not_count_for_the_length_of_a_secret() {
    let short = refusal([("NOEX_SECRET", "short           ")]);
    assert!(short.starts_with("secret: has fewer than 16"), "{short}");
    let empty = refusal([("NOEX_SECRET", "                ")]);
    assert!(empty.starts_with("secret: is empty"), "{empty}");
}

#[test]
fn a_comment_in_a_variable_is_not_a_secret() {
    let error = refusal([("NOEX_SECRET", " # Managed by Ansible")]);
    assert!(error.starts_with("secret: looks like a comment"), "{error}");
    let list = format!("# Managed by Ansible, do not edit\n{OLDER}");
    let error = refusal([("NOEX_SECRET", SECRET), ("NOEX_PREVIOUS_SECRETS", &list)]);
    assert!(error.starts_with("previous_secret: looks like"), "{error}");
}

#[test]
fn a_generated_secret_may_begin_like_a_comment() {
    for mark in ["#", "//", ";", "--"] {
        let secret = format!("{mark}{SECRET}");
        assert!(has_only(
            &valid([("NOEX_SECRET", &secret)]).keys,
            &[&secret]
        ));
        let keys = keys_of_file(format!("'{secret}'")).unwrap();
        assert!(has_only(&keys, &[&secret]));
    }
}

#[test]
fn a_weak_secret_is_a_concern_unless_the_node_listens_on_loopback() {
    let concerns = |secret, listen| {
        let config = valid([("NOEX_SECRET", secret), ("NOEX_LISTEN", listen)]);
        config.keys.concerns
    };
    assert_eq!(concerns("passwordpassword", "::"), [(0, Concern::Weak)]);
    assert_eq!(concerns("passwordpassword", "::1"), []);
    assert_eq!(concerns(SECRET, "::"), []);
    assert_eq!(concerns("# a b\nc", "::1"), [(0, Concern::SeveralLines)]);
}

#[test]
fn a_secret_file_is_read_in_each_encoding() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = format!("{} ", file.path().display());
    for start in ["", "\r\n", "# Managed by Ansible\r\n", "\t #\n"] {
        let text = format!("{start}{SECRET} \r\n{OLDER}\r\n");
        let unmarked = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in encodings(&text).into_iter().chain([unmarked]) {
            fs::write(file.path(), bytes).unwrap();
            let keys = valid([("NOEX_SECRET_FILE", &path), ("NOEX_SECRET", "")]).keys;
            assert!(has_only(&keys, &[SECRET, OLDER]), "{start:?}");
        }
    }
}

#[test]
fn files_with_the_same_comment_and_different_secrets_share_no_key() {
    for secret in [SECRET, OLDER] {
        let keys = keys_of_file(format!("# Managed by Ansible\n{secret}\n")).unwrap();
        assert!(has_only(&keys, &[secret]));
    }
}

#[test]
fn an_error_in_a_secret_file_names_the_file_and_the_line_but_no_secret() {
    let wrapped = "must not be wrapped";
    let comment = "looks like a comment or a header";
    for (text, place, problem) in [
        ("#hunter2\n".to_owned(), " is empty", "begin with `#`"),
        ("# a\n\nhunter2".to_owned(), ", line 3:", "fewer than 16"),
        (format!("# a\n{SECRET}\nhunter2=\n"), ", line 3:", wrapped),
        (format!("{SECRET}\n").repeat(9), ", line 9:", wrapped),
        (format!("{SECRET}\n''"), ", line 2:", "only quotes"),
        (
            format!("// hunter2 manages this\n{SECRET}"),
            ", line 1:",
            comment,
        ),
        (
            format!("{SECRET}\n\"# hunter2 manages this\""),
            ", line 2:",
            comment,
        ),
        (
            format!("[hunter2-production]\n{SECRET}"),
            ", line 1:",
            comment,
        ),
        (
            format!("-----BEGIN PRIVATE KEY-----\n{SECRET}"),
            ", line 1:",
            comment,
        ),
    ] {
        let error = keys_of_file(text).unwrap_err();
        assert!(
            error.starts_with(&format!("secret: file PATH{place}")),
            "{error}"
        );
        assert!(error.contains(problem), "{error}");
        assert!(error.ends_with("`openssl rand -hex 32`"), "{error}");
        assert!(
            !error.contains("hunter2") && !error.contains(SECRET),
            "{error}"
        );
    }
}

#[test]
fn a_single_secret_is_not_read_from_a_header() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(
        file.path(),
        format!("-----BEGIN PRIVATE KEY-----\n{SECRET}"),
    )
    .unwrap();
    let error = Secret::from_file(file.path()).unwrap_err().to_string();
    assert!(error.contains("line 1: looks like a comment"), "{error}");
}

#[test]
fn a_configuration_file_is_read_in_each_encoding() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for bytes in encodings("port = 7 # žluťoučký\r\npreset = \"LAN \"\r\n") {
        fs::write(file.path(), bytes).unwrap();
        let config = ClusterConfig::from_file(file.path()).unwrap();
        assert_eq!((config.port, config.heartbeat_interval.as_secs()), (7, 3));
    }
    for bytes in [&b"# caf\xe9"[..], b"#\0\n\0", b"\xff\xfe#"] {
        fs::write(file.path(), bytes).unwrap();
        let error = ClusterConfig::from_file(file.path()).unwrap_err();
        assert!(error.to_string().ends_with("save it as UTF-8"), "{error}");
    }
}

#[test]
fn a_file_whose_name_really_ends_with_a_blank_is_still_used() {
    let folder = tempfile::tempdir().unwrap();
    let padded = format!("{}/noex.toml ", folder.path().display());
    fs::write(padded.trim_end(), "port = 1").unwrap();
    assert_eq!(valid([("NOEX_CONFIG", &padded)]).port, 1);
    fs::write(&padded, "port = 2").unwrap();
    assert_eq!(valid([("NOEX_CONFIG", &padded)]).port, 2);
}

#[test]
fn a_character_that_only_looks_like_toml_is_named_with_its_line() {
    for (character, name) in [
        ("\u{a0}", "a non-breaking space (U+00A0)"),
        ("\u{202f}", "a non-breaking space (U+202F)"),
        ("\u{3000}", "a special space (U+3000)"),
        ("\u{2028}", "a special line break (U+2028)"),
        ("\u{200b}", "an invisible character (U+200B)"),
        ("\u{feff}", "an invisible character (U+FEFF)"),
        ("\u{ad}", "an invisible character (U+00AD)"),
        ("\u{1a}", "an invisible character (U+001A)"),
        ("“", "a typographic quote (U+201C)"),
    ] {
        for line in [
            "~",
            "~port = 1",
            "port~= 1",
            "port =~1",
            "port = 1~# the port",
            "secret = ~hunter2~",
            "secret = 'hunter2#\\'~",
            "seeds = [\"a:1\",~\n\"b:1\"]",
        ] {
            let text = format!("\u{feff}# the node's\r\n{}", line.replace('~', character));
            let error = ClusterConfig::from_toml(&text).unwrap_err().to_string();
            let expected = format!("line 2: found {name}: ");
            assert!(error.starts_with(&expected), "{text:?}: {error}");
            assert!(!error.contains("hunter"), "{error}");
        }
    }
}

#[test]
fn a_non_breaking_space_in_a_string_or_a_comment_is_not_blamed() {
    for valid in [
        "#~",
        "join_timeout = '5~s'",
        "secret = \"a\\\"~\"",
        "secret = \"\"\"a\"\n~\"\"\"\" # \"~",
    ] {
        let text = valid.replace('~', "\u{a0}");
        ClusterConfig::from_toml(&text).unwrap();
        let error = ClusterConfig::from_toml(&format!("{text}\nport")).unwrap_err();
        assert!(!error.to_string().contains("U+"), "{error}");
    }
}

#[test]
fn a_key_in_another_style_gets_the_field_with_its_meaning_as_a_hint() {
    for (key, field) in [
        ("nodeName", "name"),
        ("seed-nodes", "seeds"),
        ("clusterName", "cluster_name"),
        ("clusterSecret", "secret"),
        ("CLUSTER_SECRET", "secret"),
        ("cluster_secret_file", "secret_file"),
        ("heartbeatIntervalMs", "heartbeat_interval"),
        ("heartbeatMissThreshold", "miss_threshold"),
        ("reconnectBaseDelayMs", "reconnect_base_delay"),
        ("reconnectMaxDelayMs", "reconnect_max_delay"),
        ("port\u{a0}", "port"),
    ] {
        let error = ClusterConfig::from_toml(&format!("'{key}' = 1")).unwrap_err();
        let shown = key.replace('\u{a0}', "\\u{a0}");
        let expected = format!("line 1: {shown}: there is no such field; the nearest is {field}");
        assert_eq!(error.to_string(), expected);
    }
}

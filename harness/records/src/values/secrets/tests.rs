//! Tests of what is masked, and of what must stay.

use super::finder::Finder;
use super::{MaskedWriter, Secret, Secrets, arguments, excerpt, inherited};
use serde_json::json;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

fn secrets(value: &str) -> Secrets {
    Secrets::new(vec![Secret::new("A", value)])
}

fn masked(value: &str, text: &str) -> String {
    let mut text = text.to_owned();
    secrets(value).mask(&mut text);
    text
}

#[test]
fn a_secret_is_masked_in_each_spelling() {
    let value = r#"/p w\\"&é%"#;
    let once = json!(value).to_string();
    let twice = json!(once).to_string();
    for text in [
        value,
        &once[1..once.len() - 1],
        &twice[3..twice.len() - 3],
        r#"\/p w\\\\\"\u0026\u00e9%"#,
        "%2Fp+w%5C%5C%22%26%C3%A9%25",
        "/p%20w%5c%5c%22&%c3%a9%25",
        r"/p w\\&quot;&amp;\xc3\xa9%",
    ] {
        assert_eq!(masked(value, &format!("<{text}>")), "<[masked A]>", "{text}");
    }
}

#[test]
fn a_long_secret_is_masked_when_it_is_cut() {
    let value = "0123456789abcdefghijklmnopqrstuvwxyzABCD";
    let cut = format!("{}…{}", &value[..17], &value[20..]);
    assert_eq!(masked(value, &cut), "[masked A]…[masked A]");
    assert_eq!(masked(value, "0123456789"), "0123456789");
}

#[test]
fn a_short_word_or_a_number_is_masked_only_as_a_whole() {
    assert_eq!(masked("late", r"latest late\nlate"), r"latest [masked A]\n[masked A]");
    assert_eq!(masked("123456", "91234567 123456"), "91234567 [masked A]");
}

#[test]
fn what_checks_read_is_left_alone() {
    let mut error = "protocol: bad protocol".to_owned();
    secrets("protocol").mask_error(&mut error);
    assert_eq!(error, "protocol: bad [masked A]");
    let mut error = "bird-in-mine".to_owned();
    secrets("bird-in-mine").mask_error(&mut error);
    assert_eq!(error, "[masked A]");
    let mut record = json!({"type": "finding", "log": ["finding"], "text": "a finding"});
    secrets("finding").mask_record(&mut record);
    assert_eq!(record, json!({"type": "finding", "log": ["[masked A]"], "text": "a [masked A]"}));
    let mut record = json!({"nodes": [{"role": "learner"}]});
    secrets("learner").mask_record(&mut record);
    assert_eq!(record["nodes"][0]["role"], "learner");
    let mut answer = json!(["reserved", "12345678", "hunter2-hunter3"]);
    secrets("reserved").mask_answer(&mut answer);
    secrets("12345678").mask_answer(&mut answer);
    secrets("hunter2-hunter3").mask_answer(&mut answer);
    assert_eq!(answer, json!(["reserved", "12345678", "[masked A]"]));
}

#[test]
fn a_stream_is_masked_wherever_it_is_split() {
    let text = format!("a hunter2\n{} the end: hunter2", "-hunter2".repeat(9_000));
    for size in [3, 1_001, 70_000] {
        let mut written = Vec::new();
        let mut writer = MaskedWriter::new(&mut written, secrets("hunter2"));
        text.as_bytes().chunks(size).for_each(|chunk| writer.append(chunk).unwrap());
        drop(writer);
        assert!(written == text.replace("hunter2", "[masked A]").as_bytes(), "{size}");
    }
}

#[test]
fn a_cut_leaves_no_piece_of_a_secret() {
    let secrets = secrets("k4-otter-9");
    secrets.make_known();
    assert_eq!(excerpt("bad k4-otter-9", 11), "bad [masked");
    let mut written = Vec::new();
    let mut writer = MaskedWriter::new(&mut written, secrets);
    writer.append(b"first\nbad k4-ott").unwrap();
    writer.end_with(b"full").unwrap();
    drop(writer);
    assert_eq!(written, b"first\nfull");
}

#[test]
fn a_command_line_keeps_its_settings_and_loses_its_secrets() {
    let hide = |line: &str| {
        let words = Vec::from_iter(line.split(' ').map(str::to_owned));
        let hidden = arguments::hide(&words, "S_");
        assert_eq!(arguments::hide(&hidden, "S_"), hidden, "hiding twice changes nothing more");
        hidden.join(" ")
    };

    // None of these settings holds a secret.
    let settings = "sort_key=name auth=trust token=on max_tokens=100000 password=postgres \
        --token-file a1b2c3d4 secret=/dev/null --no-password --verbose \
        partition_key=tenant_id --initial-cluster-token etcd-cluster-1 secret_backend=local-file";
    assert_eq!(hide(settings), settings);

    for (typed, hidden) in [
        // The position tells two settings of the same name apart.
        ("token=wolf token=lynx", "token=[masked S_TOKEN] token=[masked S_TOKEN2]"),
        ("--api-key b3R0ZXI0Mg== -v", "--api-key [masked S_API_KEY] -v"),
        ("-c db.password=a=b-c", "-c db.password=[masked S_DB_PASSWORD]"),
        ("primary_key=b3R0ZXI0Mg", "primary_key=[masked S_PRIMARY_KEY]"),
        ("api_key=grey_wolf", "api_key=[masked S_API_KEY]"),
        ("--user bob:wolf", "--user [masked S_USER]"),
        ("--user app on >wolf", "--user app on [masked S_4]"),
        // A word without a name is named by its position.
        ("db://ada:wolf@host?a=b", "[masked S_1]"),
    ] {
        assert_eq!(hide(typed), hidden);
    }
}

#[test]
fn a_hidden_value_comes_back_from_the_environment() {
    let mut word = "token=[masked PATH]".to_owned();
    arguments::restore(&mut word).unwrap();
    assert_eq!(word, format!("token={}", std::env::var("PATH").unwrap()));
    let failure = arguments::restore(&mut "[masked NEVER_SET]".to_owned()).unwrap_err();
    assert_eq!(failure.hints, ["set the environment variable `NEVER_SET` to its value"]);
}

#[test]
fn a_secret_is_found_under_any_name_of_an_argument() {
    let known = secrets("k4-otter");
    assert_eq!(known.within("login=me:k4-otter"), known.all());
    assert_eq!(known.within("login=me"), []);
}

#[test]
fn a_named_secret_is_found_within_a_longer_value() {
    for (value, expected) in [
        ("jdbc:db://host/shop?user=ada&password=a%2Fb,c;d&ssl=true", "a/b,c;d"),
        ("https://host/?access_token=wolf", "wolf"),
        ("https://a1b2c3d4e5f6g7h8i9j0@host/", "a1b2c3d4e5f6g7h8i9j0"),
        ("ada:wolf@tcp(host:3306)/shop", "wolf"),
        ("host=db password = 'grey wolf' user=ada", "grey wolf"),
        ("Server=db; Pwd=a&b,c;User=ada", "a&b,c"),
        // The value counts both as it is and decoded.
        ("password=wolf%41", "wolf%41|wolfA"),
        ("Password=wolf;User=ada", "wolf"),
        ("-Xmx1g -Ddb.password=wolf --requirepass lynx", "lynx|wolf"),
        (r#"{"user": "ada", "apiKey": "k4-otter"}"#, "k4-otter"),
        ("Authorization: Bearer k4-otter", "k4-otter"),
        ("team=a,Authorization=Bearer%20k4-otter,b=c", "k4-otter"),
        // The remaining rows hold no secret.
        ("password= user=ada --no-password --verbose", ""),
        ("/get?key=account-17&sort_key=created_at&max_tokens=100000", ""),
        ("fix the token: refresh it in time", ""),
    ] {
        let found = Finder::of_variables([("SETTINGS", value)]);
        let found = Vec::from_iter(found.all().iter().map(|secret| secret.value.as_str()));
        assert_eq!(found.join("|"), expected, "{value}");
    }

    let found = Finder::of_variables([("A_URL", "db://host?token=wolf"), ("TOKEN", "wolf")]);
    assert_eq!(
        found.all()[0].name,
        "TOKEN",
        "the variable that holds only the secret gives the name"
    );
}

#[test]
fn a_document_loses_its_tokens_and_keeps_its_format() {
    let mut document =
        r#"{"check": "linearizable", "seed": 12345678, "by": "k5-otter"}"#.to_owned();
    let expected = document.replace("k5-otter", "[masked A]");
    for value in ["linearizable", "12345678", r#""k5-otter""#, "k5-otter"] {
        secrets(value).mask_document(&mut document);
    }
    assert_eq!(document, expected);
}

#[test]
fn a_text_that_checks_look_for_stays_readable() {
    secrets("meltdown").make_known_except(&["a meltdown".to_owned()]);
    secrets("meltdown").make_known();
    assert_eq!(super::masked("a meltdown"), "a meltdown");
}

/// Returns the values that `search` finds, in their alphabetical order.
fn found(search: impl FnOnce(&mut Finder)) -> String {
    let mut finder = Finder::new(&[]);
    search(&mut finder);
    Vec::from_iter(finder.finish().into_iter().map(|secret| secret.value)).join("|")
}

#[test]
fn a_secret_is_found_in_each_form_of_a_command() {
    for (words, expected) in [
        (&["db", "--password=wolf"][..], "wolf"),
        (&["db", "--requirepass", "wolf", "--port", "6379"], "wolf"),
        (&["db", "--password", "grey wolf"], "grey wolf"),
        (&["db", "--peer", "db://ada:wolf@host"], "wolf"),
        (&["sh", "-c", "PGPASSWORD=wolf exec db --token 'lynx'"], "lynx|wolf"),
        (&["db --password=${PASSWORD:-wolf}"], "wolf"),
        (&["sql", "-c", "CREATE USER ada PASSWORD 'wolf'"], "wolf"),
        (&["curl", "--user", "bob:wolf"], "wolf"),
        (&["curl -u 'bob:wolf' --proxy-user=ada:lynx"], "lynx|wolf"),
        (&["redis-server", "--user", "app", "on", ">wolf", "~*"], "wolf"),
        (&["redis-cli ACL SETUSER app '>wolf' >/dev/null"], "wolf"),
        (&["redis-cli", "-a", "k4Ot7ter9"], "k4Ot7ter9"),
        (&["mysql -uroot -pk4Ot7ter9"], "k4Ot7ter9"),
        (&["consul", "agent", "-encrypt=k4Ot7ter9/b+Q=="], "k4Ot7ter9|k4Ot7ter9/b+Q"),
        (&["rabbitmqctl add_user bob k4Ot7ter9"], "k4Ot7ter9"),
        (&["sql -e \"CREATE USER bob IDENTIFIED BY 'k4Ot7ter9'\""], "k4Ot7ter9"),
        // The remaining rows hold no secret.
        (&["run --user 1000:1000 --user app:app -u nobody:nogroup -u redis://host:6379"], ""),
        (&["db --user bob >out.log; mkdir -p /tmp/k4Ot7ter9"], ""),
        (&["db --encrypt --cluster-id k4Ot7ter9 --key-id k4Ot7ter9 --user k4Ot7ter9"], ""),
        (&["db --password \"$DB_PASSWORD\" --token=$(cat file) db://ada:${PW}@host"], ""),
        (&["db", "--token={node}", "--tls-key", "tls/server.key", "--key", "customer_id"], ""),
        (&["sql", "--no-password", "orders", "--token-ttl=3600000", "--auth=anonymous"], ""),
        (&["grep 'bad password' 'server.log'"], ""),
    ] {
        let words = Vec::from_iter(words.iter().map(|word| (*word).to_owned()));
        assert_eq!(found(|finder| finder.add_command(&words)), expected, "{words:?}");
    }
}

#[test]
fn a_secret_is_found_in_each_syntax_of_a_file() {
    for (name, text, expected) in [
        (".env", "export DB_PASSWORD='grey wolf'\nMODE=replicated\n", "grey wolf"),
        ("my.ini", "[db]\npassword= wolf # new\ntimeout = 300000", "wolf"),
        ("redis.conf", "requirepass wolf\nappendfsync everysec", "wolf"),
        ("db.yaml", "auth:\n  - password: wolf\n    key: customer_id", "wolf"),
        ("db.toml", "tokens = ['k4-otter', 'k5-otter']", "k4-otter|k5-otter"),
        ("db.json", r#"{"db":{"user":"ada","password":"wolf"}}"#, "wolf"),
        ("db.xml", "<user>\n  <password>wolf</password>\n</user>", "wolf"),
        ("users.acl", "user app on >wolf >lynx ~* +@all\nuser default on nopass", "lynx|wolf"),
        ("agent.hcl", "encrypt = \"k4Ot7ter9\"\nencrypt_verify_incoming = true", "k4Ot7ter9"),
        ("sentinel.conf", "sentinel auth-pass main k4Ot7ter9", "k4Ot7ter9"),
        (".netrc", "machine db login ada password k4Ot7ter9", "k4Ot7ter9"),
        (".curlrc", "user = \"bob:wolf\"", "wolf"),
        ("password.txt", "wolf\n", "wolf"),
        (
            "a.pem",
            "-----BEGIN PRIVATE KEY-----\nMC4CAQAwBQ\n-----END PRIVATE KEY-----",
            "MC4CAQAwBQ",
        ),
        ("go.sh", "# The --password option is needed.\nexec db --password wolf", "wolf"),
        ("db.py", "PASSWORD = 'k4-otter'\ntoken = lexer.next2\nsecret = 'unknown'", "k4-otter"),
        ("db.conf", "password_min_length = 12\nsecret_timeout = 600000\ntoken = ${TOKEN}", ""),
    ] {
        assert_eq!(found(|finder| finder.add_file(Path::new(name), text)), expected, "{name}");
    }
}

#[test]
fn named_files_are_followed_and_no_others() {
    let top = tempfile::tempdir().unwrap();
    std::fs::create_dir(top.path().join("conf")).unwrap();
    for (name, text) in [
        ("go.sh", ". \"$(dirname \"$0\")/.env\"\nexec python3 db.py"),
        (".env", "PASSWORD=of-shell"),
        ("db.py", "import options"),
        ("options.py", "open(os.path.join(HERE, 'conf', 'db.ini'))"),
        ("conf/db.ini", "password = of-module"),
        ("conf/more.yaml", "password: of-folder"),
        ("other.env", "PASSWORD=unnamed"),
    ] {
        std::fs::write(top.path().join(name), text).unwrap();
    }

    for (text, expected) in
        [("./go.sh", "of-module|of-shell"), ("db --dir conf", "of-folder|of-module")]
    {
        let search =
            |finder: &mut Finder| finder.add_named_files(&[text.into()], &[top.path().into()]);
        assert_eq!(found(search), expected, "{text}");
    }
}

#[test]
fn a_file_is_private_by_its_mode_or_its_content() {
    let top = tempfile::tempdir().unwrap();
    secrets("k7-badger").make_known();
    for (text, file_mode, folder_mode, expected, why) in [
        ("sync = always", 0o644, 0o755, false, "everybody may read these settings"),
        ("sync = always", 0o600, 0o755, true, "only the owner can read the file"),
        ("sync = always", 0o644, 0o700, true, "only the owner can enter its folder"),
        ("password = wolf", 0o644, 0o755, true, "the name marks a secret"),
        ("login = k7-badger", 0o644, 0o755, true, "the value is a known secret"),
    ] {
        let folder = top.path().join("conf");
        let file = folder.join("db.conf");
        std::fs::create_dir_all(&folder).unwrap();
        std::fs::write(&file, text).unwrap();
        std::fs::set_permissions(&file, PermissionsExt::from_mode(file_mode)).unwrap();
        std::fs::set_permissions(&folder, PermissionsExt::from_mode(folder_mode)).unwrap();
        assert_eq!(super::files::is_private(&file, top.path()), expected, "{why}");
    }
}

/// Returns the secrets of an environment with this variable, and with a home folder.
fn inherited(name: &str, value: &str) -> Secrets {
    let variables = [(name, value), ("HOME", "/home/k4Ot7ter9")];
    inherited::find(&variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into())
}

#[test]
fn an_inherited_value_is_masked_where_it_is_no_coincidence() {
    for (value, text, expected) in [
        // A random word is masked anywhere, also apart from the rest of its value.
        ("ghp_Zq7ot4ter9", "as ghp_Zq7ot4ter9.", "as [masked A]."),
        ("https://host/hook/Zq7ot4ter9", "POST /hook/Zq7ot4ter9", "POST /hook/[masked A]"),
        ("wJalrXUtnFEMIxKbPxRfiCY", "xwJalrXUtnFEMIxKbPxRfiCY", "x[masked A]"),
        // What may be a password is masked unless it belongs to a longer name.
        ("hunter2", "bad hunter2.", "bad [masked A]."),
        ("grey-wolf-at-night", "'grey-wolf-at-night'", "'[masked A]'"),
        ("python3", "/usr/lib/python3.11/os.py python3.11", "/usr/lib/python3.11/os.py python3.11"),
        ("Winter.2027!", "as Winter.2027! at", "as [masked A] at"),
        ("4821-9930\n7710-2284", "A=4821-9930\n7710-2284", "A=[masked A]\n[masked A]"),
        // Ordinary text is masked only after the name.
        ("swordfish", "A=swordfish, 'A': 'swordfish'", "A=[masked A], 'A': '[masked A]'"),
        ("grey wolf", "A=grey%20wolf", "A=[masked A]"),
        ("4821", "A=4821", "A=[masked A]"),
        ("4821", "BA=4821 AB=4821", "BA=4821 AB=4821"),
    ] {
        let mut text = text.to_owned();
        inherited("A", value).mask(&mut text);
        assert_eq!(text, expected, "{value}");
    }
}

#[test]
fn a_name_that_hints_at_a_secret_makes_a_plain_word_a_password() {
    let mut text = "login as app with swordfish".to_owned();
    inherited("DB_PASS_TEST", "swordfish").mask(&mut text);
    assert_eq!(text, "login as app with [masked DB_PASS_TEST]");
}

#[test]
fn no_inherited_value_changes_a_trace_or_a_trivial_setting() {
    let text = "A=1 A=true A=/dev/null in /home/k4Ot7ter9\nTraceback (most recent call last):\n\
        File \"src/store.py\", line 1234, in apply_snapshot\nAssertionError: index out of bounds\n\
        github.com/acme/my-store/raft.Step";
    for value in [
        "1",
        "true",
        "/dev/null",
        "k4Ot7ter9",
        "1234",
        "AssertionError",
        "apply_snapshot",
        "src/store.py",
        "my-store",
        "Fix a crash\n\nTraceback (most recent call last):",
        "index out of bounds since 3c89a1c33f",
        "https://github.com/acme/my-store/commit/3c89a1c33f",
    ] {
        let mut masked = text.to_owned();
        inherited("A", value).mask(&mut masked);
        assert_eq!(masked, text, "{value}");
    }
}

#[test]
fn only_a_random_inherited_value_changes_an_answer_a_code_or_a_plan() {
    for (value, is_masked) in
        [("waiting-for-payment", false), ("state2", false), ("zq7ot4ter9", true)]
    {
        let secrets = inherited("A", value);
        let mut answer = json!([value]);
        secrets.mask_answer(&mut answer);
        assert_eq!(answer != json!([value]), is_masked, "{value}");
        assert_eq!(!secrets.within(value).is_empty(), is_masked, "{value}");
        assert!(secrets.stated().is_empty(), "{value} counts for the version of the code");
    }

    let mut error = "waiting-for-payment".to_owned();
    inherited("A", "waiting-for-payment").mask_error(&mut error);
    assert_eq!(error, "waiting-for-payment");
}

#[test]
fn a_path_of_the_run_stays_readable() {
    inherited("BUILD", "b8Qm3x7Kp2").make_known();
    Secrets::keep_path_readable(Path::new("/builds/b8Qm3x7Kp2/results"));
    assert_eq!(super::masked("in b8Qm3x7Kp2"), "in b8Qm3x7Kp2");
}

use signer_fixtures::{SoftHsm, write_secret};

use super::*;
use crate::{Pkcs11, open, public_key};

fn with_token(test: impl FnOnce(&SoftHsm)) {
    isolated(|| {
        let Some(hsm) = SoftHsm::create() else { return skip("softhsm") };
        set_env(hsm.env());
        test(&hsm);
    });
}

fn labelled(hsm: &SoftHsm, label: &str) -> Pkcs11 {
    let (token_label, key_label) = (SoftHsm::TOKEN.into(), Some(label.into()));
    Pkcs11 { module: hsm.module(), token_label, key_label, key_id: None, pin_file: hsm.pin_file() }
}

fn settings(key: Pkcs11) -> Settings {
    with_one_retry(Provider::Pkcs11(key))
}

#[test]
fn two_keys_share_a_module_and_recover_their_sessions() {
    with_token(|hsm| {
        let (a, b) = (hsm.create_key("a"), hsm.create_key("b"));
        let link = hsm.tokens().with_file_name("link.so");
        std::os::unix::fs::symlink(hsm.module(), &link).unwrap();
        let by_id = settings(Pkcs11 {
            module: link,
            key_label: None,
            key_id: Some("0x62".into()),
            ..labelled(hsm, "")
        });
        let (first, second) = (open(&settings(labelled(hsm, "a")), a).unwrap(), open(&by_id, b).unwrap());
        assert_signs(&first);
        assert_eq!(public_key(&by_id), Ok(b));
        assert_signs(&second);

        // The device disappears, and all sessions with it.
        let unplugged = hsm.tokens().with_file_name("unplugged");
        cryptoki::context::Pkcs11::new(hsm.module()).unwrap().finalize().unwrap();
        std::fs::rename(hsm.tokens(), &unplugged).unwrap();
        for key in [&first, &second] {
            assert_fails(key.try_sign(b"m"), Error::Unavailable, "check the device");
        }
        std::fs::rename(&unplugged, hsm.tokens()).unwrap();
        assert_signs(&first);
        assert_signs(&second);
        drop(first);
        assert_signs(&second);
    });
}

#[test]
fn a_wrong_pin_reaches_the_token_only_once() {
    with_token(|hsm| {
        let settings = settings(labelled(hsm, "a"));
        let key = open(&settings, hsm.create_key("a")).unwrap();
        write_secret(&hsm.pin_file(), "mistyped");
        assert!(!assert_fails(key.try_sign(b"m"), Error::Refused, "rejected the PIN").contains("mistyped"));
        assert!(hsm.has_seen_wrong_pin());

        // A successful login clears the token's flag.
        hsm.tool(&["--list-objects"]);
        assert_fails(key.try_sign(b"m"), Error::Refused, "rejected the PIN");
        assert_fails(public_key(&settings), Error::Refused, "rejected the PIN");
        assert!(!hsm.has_seen_wrong_pin());

        write_secret(&hsm.pin_file(), &format!("\u{feff}{}\r\n", SoftHsm::PIN));
        assert_signs(&key);
    });
}

#[test]
fn unsuitable_tokens_and_keys_are_refused_by_name() {
    with_token(|hsm| {
        for label in ["a", "twin", "twin"] {
            hsm.create_key(label);
        }
        hsm.tool(&["--keypairgen", "--key-type", "EC:prime256v1", "--label", "p256"]);
        for (label, cause) in
            [("none", "no such private key"), ("twin", "2 private keys"), ("p256", "CKK_EC;")]
        {
            assert_fails(public_key(&settings(labelled(hsm, label))), Error::Refused, cause);
        }
        let valid = || labelled(hsm, "a");
        for (key, cause) in [
            (Pkcs11 { module: hsm.pin_file(), ..valid() }, "cannot load"),
            (Pkcs11 { key_label: None, ..valid() }, "`key_label`"),
            (Pkcs11 { key_id: Some("xyz".into()), ..valid() }, "`key_id`"),
            (Pkcs11 { pin_file: hsm.tokens(), ..valid() }, "not a regular file"),
        ] {
            assert_fails(public_key(&settings(key)), Error::Settings, cause);
        }
        let absent = settings(Pkcs11 { token_label: "other".into(), ..valid() });
        assert_fails(public_key(&absent), Error::Unavailable, r#"found: ["baton"]"#);
        assert_fails(
            open(&settings(valid()), [7; 32]).unwrap().try_sign(b"m"),
            Error::Refused,
            "this node expects",
        );
    });
}

//! The failures of `baton doctor` for which `install.sh` stops.
//!
//! The script runs `doctor` only as root, so these tests run its last part alone, with prepared reports.

use std::fs;

use super::Site;

const INSTALL: &str = include_str!("../../../contrib/install.sh");

/// Replaces the first part of the script. A host's "settings" are the report that they cause.
const PRELUDE: &str = r#"set -eu
home=home settings=planned undo=config/evnode.former system=yes
rules=config/eth-genesis.json former_rules=config/eth-genesis.former
former_settings=$(cat former) known_report=$(cat like) allow_failures=$(cat allow) move=''
as_node() { "$@"; }
put() { cat "$1" >"$home/$2"; }
examine() { cat $home/config/evnode.yaml; ! grep -q ^FAIL $home/config/evnode.yaml || return 78; }
mkdir -p home/config
put former $undo
put planned config/evnode.yaml
echo former >$home/$former_rules
echo planned >$home/$rules
"#;

const WELL: &str = "ok    da          is at DA height 7\n";
const TREASURY: &str = "FAIL  posting     the granter G has 0 utia\n                  -> send TIA to G\n";
const LESS: &str = "FAIL  posting     the granter G has 9 utia\n                  -> send TIA to G\n";
const GRANT: &str = "FAIL  posting     the grant has 0 utia\n                  -> grant again\n";
const DISK: &str = "FAIL  disk space  9 MiB are free\n                  -> add space\n";
const GUARD: &str = "FAIL  guard       it is missing\n                  -> read the manual\n";

#[test]
fn only_a_new_failure_or_one_of_the_start_stops_a_host() {
    let site = Site::new();
    let (from, to) =
        (INSTALL.find("\nput_former_settings()").unwrap(), INSTALL.rfind("\nadopt_program\n").unwrap());
    fs::write(site.path("part.sh"), format!("{PRELUDE}{}", &INSTALL[from..to])).unwrap();
    let both = format!("{TREASURY}{DISK}");
    for (former, like, allow, planned, continues) in [
        (WELL, "", "", WELL, true),
        (TREASURY, "", "", LESS, true),
        (both.as_str(), "", "", DISK, true),
        (WELL, "", "", TREASURY, false),
        (TREASURY, "", "", GRANT, false),
        (TREASURY, "", "", both.as_str(), false),
        (GUARD, "", "", GUARD, false),
        // A new host has no former settings.
        ("", "", "", TREASURY, false),
        ("", LESS, "", TREASURY, true),
        ("", TREASURY, "", GRANT, false),
        (WELL, "", "yes", GRANT, true),
        (WELL, "", "yes", GUARD, false),
    ] {
        for (name, text) in [("former", former), ("like", like), ("allow", allow), ("planned", planned)] {
            fs::write(site.path(name), text).unwrap();
        }
        let outcome = site.run("sh", &["part.sh"]);
        assert_eq!(outcome.is_ok(), continues, "{former}{like}{planned}{outcome:?}");
        assert!(outcome.is_err() || outcome.unwrap().contains("warning: continuing") == (planned != WELL));
        let kept = if continues || former.is_empty() { planned } else { former };
        assert_eq!(fs::read_to_string(site.path("home/config/evnode.yaml")).unwrap(), kept);
        let rules = fs::read_to_string(site.path("home/config/eth-genesis.json")).unwrap();
        assert_eq!(rules, if continues { "planned\n" } else { "former\n" });
        assert!(!site.path("home/config/eth-genesis.former").exists());
        // A repeated installation must not take the refused settings of a new host for its former ones.
        assert_eq!(site.path("home/config/evnode.former").exists(), !continues && former.is_empty());
    }
}

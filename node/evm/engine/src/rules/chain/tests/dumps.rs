//! Tests the import of state dumps, on the output of `geth dump --iterative=false`.

use serde_json::Value;

use crate::rules::chain::{Dumps, GenesisError};

const CONTRACT: &str = "/accounts/0x1111111111111111111111111111111111111111";
const USER: &str = "/accounts/0x2222222222222222222222222222222222222222";

/// Returns the dump without the fields at these JSON pointers.
fn without(pointers: &[&str]) -> Value {
    let mut dump: Value = serde_json::from_str(include_str!("geth-1.17.11-dump.json")).unwrap();
    for (parent, name) in pointers.iter().filter_map(|pointer| pointer.rsplit_once('/')) {
        dump.pointer_mut(parent).unwrap().as_object_mut().unwrap().remove(name).unwrap();
    }
    dump
}

fn continued(mut page: Value) -> Value {
    page["next"] = "0xe2".into();
    page
}

fn import(files: &[Value]) -> Result<(), GenesisError> {
    let mut dumps = Dumps::default();
    files.iter().try_for_each(|file| dumps.read(&file.to_string()).map(drop))?;
    dumps.check()
}

#[test]
fn a_dump_is_imported_only_if_it_matches_its_hashes() {
    import(&[without(&[])]).unwrap();
    import(&[continued(without(&[CONTRACT])), without(&[USER])]).unwrap();
    import(&[without(&["/root", USER])]).unwrap();
    for (file, reason) in [
        (without(&[&format!("{CONTRACT}/storage")]), "the storage does not match"),
        (without(&[&format!("{CONTRACT}/storage/0x{:064x}", 2)]), "the storage does not match"),
        (without(&[&format!("{CONTRACT}/code")]), "the code does not match"),
        (continued(without(&[CONTRACT])), "Import every page"),
        (without(&[USER]), "Import every page"),
        (continued(without(&["/root"])), "further pages"),
    ] {
        let error = import(&[file]).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }
}

//! `baton backup create --remote`: fetches the files of a backup through a member's control API.

use std::io::Write;
use std::path::Path;

use baton_base::exit::ExitError;
use baton_web::control::download::{Listing, PART_BYTES, Request};

use super::CreateArgs;
use super::create::{Copied, assemble, write_settings};
use super::manifest::{Listed, is_path};
use super::transfer::{self, failed};

/// Sends a request to the member, and returns the body of its reply.
type Call<'a> = &'a dyn Fn(Request) -> Result<Vec<u8>, ExitError>;

/// Creates a backup of a remote member.
///
/// # Errors
///
/// Returns an error if a flag needs the member's home, a request fails, or the files are not a valid backup.
pub fn download(args: &CreateArgs, call: Call<'_>) -> Result<(), ExitError> {
    if args.with_key || !args.node.flags.0.is_empty() {
        return Err(ExitError::usage(
            "a remote member sends its own settings, and never a private key: omit --with-key and settings, or set \
             --home for a node on this machine",
        ));
    }
    assemble(&args.backup, |to| {
        let listing: Listing = serde_json::from_slice(&call(Request::Begin)?)
            .map_err(|error| ExitError::other(format!("unexpected reply: {error}")))?;
        let copied = copy(&listing, to, call);
        // Without this request, the member ends the download after a timeout.
        let _ = call(Request::End { id: listing.id });
        copied
    })
}

fn copy(listing: &Listing, to: &Path, call: Call<'_>) -> Result<Copied, ExitError> {
    let mut files = vec![write_settings(to, &listing.settings)?];
    for (file, path) in listing.files.iter().enumerate() {
        if !is_path(path) {
            return Err(ExitError::other(format!("unexpected reply: {path:?} is not a path in a backup")));
        }
        let target = to.join(path);
        let mut copy = transfer::create(&target)?;
        for number in 0.. {
            let part = call(Request::Read { id: listing.id, file, offset: number * PART_BYTES })?;
            copy.write_all(&part).map_err(failed("write", &target))?;
            if part.len() as u64 != PART_BYTES {
                break;
            }
        }
        copy.sync_all().map_err(failed("sync", &target))?;
        files.push(Listed { path: path.clone(), digest: transfer::digest(&target)? });
    }
    let withheld = listing.withheld.join(", ");
    let note = format!("not included: {withheld}, which may hold credentials. Give them to the restore");
    Ok((files, (!withheld.is_empty()).then_some(note)))
}

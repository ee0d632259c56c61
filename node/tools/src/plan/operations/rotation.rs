//! The steps of a rotation. The plan has each secret before any host, so a total loss at any moment can be restored.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use baton_base::exit::{ExitCode, ExitError};
use baton_base::logging::{note, print};
use baton_messages::control::AccessRole;
use baton_messages::types::Hash;
use baton_runtime::config::table;
use baton_runtime::keys::{Keyring, KeysError, Source, layout};
use baton_web::admin::keys::KeysStatus;

use super::Run;
use super::args::RotateArgs;
use super::reach::{awaiting_da, later, output};
use crate::plan::secrets::{self, NEXT_PASSPHRASE, PASSPHRASE, STOLEN, WITHDRAWN};
use crate::plan::{accounts, chain, names_in, services, update};

/// Returns `baton keys WORDS` for this machine.
fn local_keys(words: &[&str]) -> Result<Command, ExitError> {
    let mut command = Command::new(std::env::current_exe().map_err(ExitError::other)?);
    command.arg("keys").args(words);
    Ok(command)
}

impl Run<'_> {
    fn chain(&self) -> PathBuf {
        chain::root(&self.out)
    }

    pub(super) fn ring(&self) -> Result<Keyring, ExitError> {
        let config = chain::at(&self.chain(), &self.first_member()?.config)?;
        Keyring::of(&config.files, &config.settings)
    }

    fn survey(&self) -> Result<KeysStatus, ExitError> {
        self.query(&self.status()?.node, "keys")
    }

    /// Runs `baton keys rotate` on a member.
    fn rotate_on_member(&self, address: &str, flag: &str) -> Result<String, ExitError> {
        self.baton(&self.status()?.node, &["keys", "rotate", address, flag])
    }

    fn new_key(&self, args: &RotateArgs) -> Result<Hash, ExitError> {
        let is_new = |key: &Hash| {
            args.to.map_or(!self.journal.earlier_keys.contains(&key.to_string()), |to| to == *key)
        };
        self.ring()?.entries().iter().map(|entry| entry.address()).find(is_new).ok_or_else(|| {
            ExitError::usage(format!(
                "the plan lacks the new key: run `baton keys add --home {}`, and name it with --to",
                self.chain().display()
            ))
        })
    }

    pub(super) fn check_key(&self) -> Result<(), ExitError> {
        let (ring, proposer) = (self.ring()?, self.patiently(|| self.survey())?.signing.proposer.0);
        if ring.entries().iter().all(|entry| proposer != entry.address().0) {
            return Err(ExitError::config(format!(
                "the plan lacks the proposer's key {}: use its newest copy, or run `baton keys add --home {}`",
                hex::encode(proposer),
                self.chain().display()
            )));
        }
        secrets::check_passphrase(&self.chain(), &ring)
    }

    pub(super) fn check_rotation(&self, args: &RotateArgs) -> Result<(), ExitError> {
        // A key file must not replace an external key by default.
        if args.to.is_some() || !self.ring()?.needs_passphrase() {
            self.new_key(args)?;
        }
        if let Some(file) = args.key_file.as_deref().filter(|file| *file != Path::new("-") && !file.exists())
        {
            return Err(ExitError::usage(format!("--key-file: {} does not exist", file.display())));
        }
        if self.plan.is_ethereum() {
            // For the current key, this only reads the precompile.
            self.patiently(|| {
                self.rotate_on_member(&hex::encode(self.survey()?.signing.proposer.0), "--calldata")
            })?;
        }
        Ok(())
    }

    pub(super) fn change_passphrase(&self) -> Result<(), ExitError> {
        self.operation.stolen().into_iter().try_for_each(|name| secrets::add(&self.chain(), STOLEN, name))?;
        for directory in ["hosts", "operators"].map(|name| self.out.join(name)) {
            let mut stolen = names_in(&directory)
                .into_iter()
                .filter(|name| self.plan.stolen.contains(&name.to_lowercase()));
            stolen.try_for_each(|name| self.discard(&directory.join(name)))?;
        }
        if self.ring()?.needs_passphrase() || !accounts::owners(&self.chain()).is_empty() {
            secrets::create_passphrase(&self.chain().join(NEXT_PASSPHRASE))?;
        }
        self.write_plan()
    }

    pub(super) fn add_key(&self, args: &RotateArgs) -> Result<(), ExitError> {
        if self.new_key(args).is_err() {
            let mut add = local_keys(&["add", "--generate", "--home"])?;
            add.arg(self.chain()).arg("--signer.passphrase_file").arg(self.chain().join(PASSPHRASE));
            add.args(self.operation.common().plan.insecure_fast_kdf.then_some("--insecure-fast-kdf"));
            output("the plan", &mut add)?;
        }
        self.write_plan()?;
        print(&format!("  the new key is {}\n", self.new_key(args)?))
    }

    pub(super) fn call(&self, args: &RotateArgs) -> Result<(), ExitError> {
        let new = self.new_key(args)?;
        let address = new.to_string();
        self.patiently(|| self.rotate_on_member(&address, "--check").map_err(later))?;
        match &args.key_file {
            _ if !self.plan.is_ethereum() => {
                print(&format!("  make your engine name {new} as the next proposer\n"))?
            }
            Some(file) => self.patiently(|| self.send(&address, file, args))?,
            None => {
                // The recipient and the admin are on stderr.
                let call = self.patiently(|| {
                    let member = self.status()?.node;
                    let mut command =
                        self.command(&member, &["baton", "keys", "rotate", &address, "--calldata"]);
                    output(&member, command.stderr(Stdio::inherit()))
                })?;
                if !call.is_empty() {
                    if !self.is_balancer_safe.get() {
                        let members: Vec<_> =
                            self.members().filter_map(|node| node.dial(table::ETH_ADDRESS)).collect();
                        note(&format!(
                            "  the balancer may lead to the thief, so use a member: {}",
                            members.join(", ")
                        ));
                    }
                    print(&format!("  send this call for {new} from the proposer admin's account:\n{call}"))?;
                    self.write_call_for_safe(&address)?;
                }
            }
        }
        let member = self.patiently(|| {
            let status = self.status()?;
            match status.signing.and_then(|signing| signing.signed) {
                Some(block) if block.proposer.0 == new.0 => Ok(status.node),
                _ if status.paused.is_some() => {
                    Err(ExitError::retry_later("the call needs a block: run `baton resume`"))
                }
                _ => Err(ExitError::retry_later(format!(
                    "the admin's call has not made {new} the proposer yet"
                ))),
            }
        })?;
        let tip = self.public_status(&member).map(|status| status.tip);
        let block = tip.map(|tip| format!(", and its block {}:{}", tip.height, tip.hash));
        print(&format!("  announce the new key {new}{}\n", block.unwrap_or_default()))
    }

    /// Writes the call as a file for a Safe. The member refuses that form unless the admin is a contract.
    fn write_call_for_safe(&self, address: &str) -> Result<(), ExitError> {
        let path = self.out.join("call.json");
        layout::remove(&path)?;
        match self.patiently(|| self.baton(&self.status()?.node, &["keys", "rotate", address])) {
            Ok(file) if !file.is_empty() => {
                update(&path, file.as_bytes())?;
                print(&format!("  the admin is a contract: a Safe's owners can sign {}\n", path.display()))
            }
            Err(error) if error.code != ExitCode::Usage => {
                note(&format!("  warning: there is no file for a Safe: {error}"));
                Ok(())
            }
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Sends the call from this machine, so that no member sees the admin's key.
    fn send(&self, address: &str, key_file: &Path, args: &RotateArgs) -> Result<(), ExitError> {
        let member = self.node(&self.status()?.node);
        // A certificate is for the balancer's name, which the plan lacks.
        let is_usable = self.is_balancer_safe.get() && self.plan.balancer.certificate.is_none();
        let front = services::public_url(self.plan).filter(|_| is_usable);
        let own = member.dial(table::ETH_ADDRESS).map(|address| format!("http://{address}"));
        let url = args.rpc_url.clone().or(front).or(own);
        let admins = self.plan.operators.roles.iter().filter(|(_, role)| **role >= AccessRole::Admin);
        let tls = admins
            .map(|(name, _)| self.out.join("operators").join(name))
            .find(|it| it.join("client.key").exists());
        let (Some(url), Some(control), Some(tls)) = (url, member.dial(table::CONTROL_ADDRESS), tls) else {
            return Err(ExitError::usage(
                "--key-file needs the control API, an admin's certificate in the plan, and --rpc-url: omit it to get the call",
            ));
        };
        let mut rotate =
            local_keys(&["rotate", address, "--rpc-url", &url, "--remote", &control, "--remote-tls"])?;
        output("the call", rotate.arg(tls).arg("--key-file").arg(key_file).stdin(Stdio::inherit()))
            .map(drop)
            .map_err(|error| ExitError::new(error.code, format!("{error} (--rpc-url selects another node)")))
    }

    pub(super) fn retire(&self, args: &RotateArgs) -> Result<(), ExitError> {
        let new = self.new_key(args)?;
        self.patiently(|| {
            let status = self.survey()?;
            let needed: Vec<_> =
                status.members.iter().flat_map(|it| &it.keys).filter(|key| key.needed).collect();
            if !needed.is_empty() && needed.iter().all(|key| key.address.0 == new.0) {
                Ok(())
            } else {
                Err(awaiting_da("the old key's last blocks", &self.status()?))
            }
        })?;
        let is_old = |key: Hash| key != new && self.journal.earlier_keys.contains(&key.to_string());
        for entry in self.ring()?.entries().iter().filter(|entry| is_old(entry.address())) {
            let address = entry.address().to_string();
            if entry.source == Source::File {
                let copy = self.out.join("retired").join(&address);
                for (directory, name) in [(&entry.directory, layout::KEY_FILE), (&self.chain(), PASSPHRASE)] {
                    let bytes =
                        baton_ports::signer::files::read_private(&directory.join(name), layout::MAX_BYTES);
                    layout::write(&copy.join(name), &bytes.map_err(KeysError::from)?)?;
                }
                note(&format!("  kept the old key in {}, for `baton da repost`", copy.display()));
            }
            secrets::add(&self.chain(), WITHDRAWN, format!("key {address}"))?;
            output("the plan", local_keys(&["retire", &address, "--home"])?.arg(self.chain()))?;
        }
        self.write_plan()
    }
}

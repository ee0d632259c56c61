//! AWS's chain of credential sources, without the fall-through from one identity to another.

use std::sync::OnceLock;

use reqsign_aws_v4::{
    Credential, DefaultCredentialProvider, ECSCredentialProvider, IMDSv2CredentialProvider,
    ProcessCredentialProvider,
};
use reqsign_core::{Context, Error, ProvideCredential, ProvideCredentialDyn, Result};

/// The position of the web identity. Only a chain can give it a profile, so its failure looks like its absence.
const WEB_IDENTITY: usize = 1;

/// Uses the first source that is configured, even if it fails, and keeps to the first that has succeeded.
#[derive(Debug)]
pub(super) struct Sources {
    all: [Box<dyn ProvideCredentialDyn<Credential = Credential>>; 5],
    chosen: OnceLock<usize>,
}

impl Sources {
    pub(super) fn new(profile: Option<&str>) -> Self {
        // reqsign's own chain discards the errors of all but the first of the five.
        let chain = || DefaultCredentialProvider::builder().no_process().no_ecs().no_imds();
        let (mut keys, mut web) = (chain().no_web_identity(), chain().no_env().no_profile().no_sso());
        let mut helper = ProcessCredentialProvider::default();
        if let Some(name) = profile {
            // A configured profile takes precedence over keys in the environment.
            (keys, web, helper) =
                (keys.with_profile(name).no_env(), web.with_profile(name), helper.with_profile(name));
        }
        let (container, machine) = (ECSCredentialProvider::default(), IMDSv2CredentialProvider::default());
        Self {
            all: [
                Box::new(keys.build()),
                Box::new(web.build()),
                Box::new(helper),
                Box::new(container),
                Box::new(machine),
            ],
            chosen: OnceLock::new(),
        }
    }
}

impl ProvideCredential for Sources {
    type Credential = Credential;

    async fn provide_credential(&self, context: &Context) -> Result<Option<Credential>> {
        for index in self.chosen.get().map_or(0..self.all.len(), |chosen| *chosen..chosen + 1) {
            if let Some(found) = self.all[index].provide_credential_dyn(context).await? {
                self.chosen.get_or_init(|| index);
                return Ok(Some(found));
            }
            let is_set = |name| context.env_var(name).is_some_and(|value| !value.is_empty());
            if index == WEB_IDENTITY && is_set("AWS_ROLE_ARN") && is_set("AWS_WEB_IDENTITY_TOKEN_FILE") {
                return Err(Error::unexpected("cannot assume AWS_ROLE_ARN with AWS_WEB_IDENTITY_TOKEN_FILE"));
            }
        }
        Ok(None)
    }
}

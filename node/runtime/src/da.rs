//! Creates the DA client of a node or a command: Celestia's, unless the program has its own layer.

use std::rc::Rc;

use baton_actors::availability::da::celestia::Celestia;
use baton_base::exit::ExitError;
use baton_ports::da::DaLayer;
use baton_ports::da_cost::Pricing;

use crate::config::celestia::celestia_config;
use crate::config::{Config, Settings};
use crate::hooks;

/// A client of the chain's DA layer.
#[derive(Clone)]
pub enum Client {
    Celestia(Rc<Celestia>),
    /// The program's own layer, which has no account and no prices.
    Own(Rc<dyn DaLayer>),
}

baton_ports::debug_with!(Client {});

impl Client {
    /// Creates a client without connecting. `celestia` is called only if the program has no layer of its own.
    ///
    /// # Errors
    ///
    /// Returns an error if a setting of the layer is invalid.
    pub fn new(
        settings: &Settings,
        celestia: impl FnOnce() -> Result<Celestia, ExitError>,
    ) -> Result<Self, ExitError> {
        match hooks::registered().da {
            Some(open) => Ok(Self::Own(open(settings)?)),
            None => Ok(Self::Celestia(Rc::new(celestia()?))),
        }
    }

    /// Creates a client from a node's configuration, without the node's own account.
    ///
    /// # Errors
    ///
    /// Returns an error if a setting of the layer is invalid.
    pub fn of(config: &Config) -> Result<Self, ExitError> {
        Self::new(&config.settings, || Celestia::new(celestia_config(config)?).map_err(ExitError::config))
    }

    #[must_use]
    pub fn layer(&self) -> Rc<dyn DaLayer> {
        match self {
            Self::Celestia(client) => client.clone(),
            Self::Own(layer) => layer.clone(),
        }
    }

    pub(crate) fn pricing(&self) -> Pricing {
        match self {
            Self::Celestia(client) => client.pricing(),
            Self::Own(_) => Pricing::default(),
        }
    }
}

//! Opens a node's engine: the key-value app or a registered app.

use baton_actors::execution::engine::Execution;
use baton_actors::execution::engine::kv::{self, Kv, View};
use baton_base::exit::ExitError;
use baton_messages::genesis::Genesis;
use baton_ports::world::World;
use baton_storage::Store;
use baton_wiring::wiring::Make;

use crate::app::{self, Opened, ServerStop, Site};
use crate::config::{Config, table};

/// An opened engine and the related parts of its app.
#[derive(Default)]
pub(super) struct Engine {
    /// A factory that creates the engine on the engine's own thread.
    pub(super) execution: Option<Make<Box<dyn Execution>>>,
    /// Read access to the key-value app's state.
    pub(super) view: Option<View>,
    /// The registered app; `None` if the engine is the key-value app. The app's engine factory has been moved
    /// to `execution`.
    pub(super) app: Option<Opened>,
    pub(super) server_stop: ServerStop,
}

impl Engine {
    /// Opens the engine that `engine.kind` names.
    ///
    /// # Errors
    ///
    /// Returns an error if the store holds another engine's state, or the engine fails to open.
    pub(super) fn open(
        config: &Config,
        genesis: &Genesis,
        store: &Store,
        world: &World,
    ) -> Result<Self, ExitError> {
        let kind = config.settings.value(table::ENGINE_KIND);
        app::claim(store.backend().as_ref(), &kind)?;
        let Some(app) = app::find(&kind) else {
            let kv = Kv::open(store.backend(), kv_config(config))?;
            let view = Some(kv.view());
            let execution: Make<Box<dyn Execution>> = Box::new(move || Box::new(kv));
            return Ok(Self { execution: Some(execution), view, ..Self::default() });
        };
        let queued = store.queue().load()?.into_iter().map(|(_, tx)| tx).collect();
        let server_stop = ServerStop::default();
        let site = Site {
            files: &config.files,
            settings: &config.settings,
            genesis,
            store: store.backend(),
            queued,
            reader: Some(store.reader()),
            amendments: store.reader().amendment_source(),
            world: world.clone(),
            stop: server_stop.clone(),
        };
        let mut app = app.open(&site)?;
        let taken: Make<Box<dyn Execution>> = Box::new(|| unreachable!("the engine is made once"));
        let execution = Some(std::mem::replace(&mut app.engine, taken));
        Ok(Self { execution, view: None, app: Some(app), server_stop })
    }
}

/// Builds the key-value app's configuration.
fn kv_config(config: &Config) -> kv::Config {
    kv::Config { roots: config.engine.kv_roots, ..kv::Config::default() }
}

//! Sends an operator's commands to the real admin service of a member.

use std::sync::Arc;

use baton_messages::amendment::Amender;
use baton_messages::control::{Options, Principal};
use baton_web::admin::Links;
use baton_web::admin::answer::{AdminService, Timeouts};
use baton_web::admin::call::Call;
use baton_web::admin::protocol::{Answer, Command};
use baton_web::admin::routing::Control;

use super::{Cluster, balancer, name};
use crate::node::Node;

fn service(index: usize, node: &Node, amender: Option<Arc<dyn Amender>>) -> AdminService {
    let ports = node.ports();
    let board = balancer::board(node);
    let control = Control::new(
        ports.control.clone(),
        ports.raft.record.clone(),
        node.reader().clone(),
        Default::default(),
    )
    .with_amender(amender);
    let links = Links {
        node_status: board.clone().recipient(),
        changed: board.recipient(),
        hand_off: ports.hand_off.clone(),
        pause: ports.pause.clone(),
        resume: ports.resume.clone(),
        prepare_stop: ports.prepare_stop.clone(),
        settings: ports.cluster.settings.clone(),
        history: None,
        timing: None,
        adopt: ports.cluster.adopt.clone(),
        trust_root: ports.trust_root.clone(),
        plan: ports.cluster.plan.clone(),
        stop: Arc::default(),
        change: ports.cluster.change.clone(),
        repost: ports.repost.clone(),
        snapshot: None,
        queue: None,
        checkpoints: None,
        keys: None,
        journal: None,
        control: Some(Arc::new(control)),
    };
    AdminService { node: name(index), links, patience: Timeouts::default(), pool: None, spending: None }
}

impl Cluster {
    /// Runs a command as the admin socket does. Returns `None` if the member does not run.
    pub(crate) fn command(&mut self, index: usize, command: Command) -> Option<Answer> {
        self.command_with(index, command, None)
    }

    /// Like [`Cluster::command`], on a member whose app takes amendments.
    pub(crate) fn command_with(
        &mut self,
        index: usize,
        command: Command,
        amender: Option<Arc<dyn Amender>>,
    ) -> Option<Answer> {
        self.hosts[index].node()?;
        let principal = Principal::Local { uid: 0, pid: None };
        let call = Call { command, options: Options::default(), principal, via: None };
        self.ask(index, move |node| async move { service(index, &node, amender).answer(call).await })
    }
}

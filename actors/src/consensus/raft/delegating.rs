//! The requests that end in a log entry, but need none of the Raft actor's own state.

use baton_messages::cluster::{ChangeMembers, Pause, PlanChange, Repost, Resume};
use baton_messages::control::{PauseInTerm, WriteKey};
use baton_messages::da_network::DaNetworkSeen;
use baton_messages::floor::ReviewFloor;
use baton_messages::relay::SendToLeader;
use baton_messages::repair::RepairMembers;
use baton_messages::tips::FinishResume;

use super::Raft;
use super::requests::{control, da_network, floor, pausing, relaying, reposting};
use crate::consensus::members::delegate::delegate;

delegate! { Raft, async:
    ChangeMembers => |services, message| floor::change_members(&services, message);
    DaNetworkSeen => |services, message| da_network::review(&services, message);
    PlanChange => |services, message| floor::plan_change(&services, message.0);
    RepairMembers => |services, message| floor::repair(&services, message);
    ReviewFloor => |services, message| floor::review(&services, message.0);
    Pause => |shared, message| pausing::send(&shared, Some(message.reason));
    PauseInTerm => |shared, message| pausing::record(&shared, Some(message.term), message.reason);
    Resume => |shared, _| pausing::send(&shared, None);
    FinishResume => |shared, _| pausing::finish_resume(&shared);
    Repost => |shared, message| reposting::note(&shared, message);
    SendToLeader => |services, message| relaying::send(&services, message);
    WriteKey => |shared, message| control::write(&shared, message);
}

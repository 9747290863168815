//! `Commands`: the queue of commands from the user to the cluster's thread. Commands for the same
//! node are merged, so there is at most one entry for each node, and no command is ever dropped.

use std::sync::Arc;

use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::{NodeId, Peer};
use parking_lot::Mutex;
use tokio::sync::mpsc;

/// A command from the user.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Command {
    /// End the session with this member, as if it had left.
    Disconnect(NodeId),
    /// Open a session with this member at once.
    Reconnect(NodeId),
    /// Dial this node once, unless it is a member.
    Introduce(Peer),
    /// Leave the cluster.
    Leave,
}

/// Adds commands to the queue.
#[derive(Debug)]
pub(crate) struct CommandSender {
    waiting: Arc<Mutex<Waiting>>,
    /// Wakes the receiver. The channel has a capacity of one, because a single wake-up is enough
    /// for any number of commands.
    wake: mpsc::Sender<()>,
}

/// Takes commands from the queue.
#[derive(Debug)]
pub(crate) struct Commands {
    waiting: Arc<Mutex<Waiting>>,
    wake: mpsc::Receiver<()>,
}

#[derive(Debug, Default)]
struct Waiting {
    nodes: SortedMap<NodeId, MergedCommand>,
    introduced: SortedSet<Peer>,
    leave: bool,
}

/// The result of merging all queued commands for one node. The last command wins, except that a
/// `Disconnect` before a `Reconnect` is kept, because it has to end the open session first.
#[derive(Debug, Clone, Copy)]
enum MergedCommand {
    Disconnect,
    Reconnect,
    DisconnectThenReconnect,
}

/// Creates an empty queue.
pub(super) fn commands() -> (CommandSender, Commands) {
    let (wake_tx, wake_rx) = mpsc::channel(1);
    let waiting = Arc::<Mutex<Waiting>>::default();
    let sender = CommandSender {
        waiting: Arc::clone(&waiting),
        wake: wake_tx,
    };
    (
        sender,
        Commands {
            waiting,
            wake: wake_rx,
        },
    )
}

impl CommandSender {
    /// Queues a command, or ignores it if the cluster's thread has ended.
    pub(super) fn send(&self, command: Command) {
        if self.wake.is_closed() {
            return noex_core::debug!(?command, "command ignored: the cluster thread has ended");
        }
        self.waiting.lock().add(command);
        // If the channel is full, the receiver has yet to wake up and will find this command too.
        let _sent_or_full = self.wake.try_send(());
    }
}

impl Commands {
    /// Waits for the next command. Returns `None` if the queue is empty and its sender was dropped.
    ///
    /// # Cancel safety
    /// No command is lost when the future is dropped.
    pub(crate) async fn next(&mut self) -> Option<Command> {
        loop {
            let command = self.waiting.lock().take();
            if command.is_some() {
                return command;
            }
            self.wake.recv().await?;
        }
    }
}

impl Waiting {
    fn add(&mut self, command: Command) {
        match command {
            Command::Disconnect(node) => drop(self.nodes.insert(node, MergedCommand::Disconnect)),
            Command::Reconnect(node) => {
                let former = self.nodes.get(&node);
                let merged = match former {
                    Some(MergedCommand::Disconnect | MergedCommand::DisconnectThenReconnect) => {
                        MergedCommand::DisconnectThenReconnect
                    }
                    Some(MergedCommand::Reconnect) | None => MergedCommand::Reconnect,
                };
                self.nodes.insert(node, merged);
            }
            Command::Introduce(peer) => drop(self.introduced.insert(peer)),
            Command::Leave => self.leave = true,
        }
    }

    /// Takes the next command. Commands for nodes come before `Leave`.
    fn take(&mut self) -> Option<Command> {
        if let Some(peer) = self.introduced.pop_first() {
            return Some(Command::Introduce(peer));
        }
        let Some((node, merged)) = self.nodes.pop_first() else {
            return if std::mem::take(&mut self.leave) {
                Some(Command::Leave)
            } else {
                None
            };
        };
        Some(match merged {
            MergedCommand::Disconnect => Command::Disconnect(node),
            MergedCommand::Reconnect => Command::Reconnect(node),
            MergedCommand::DisconnectThenReconnect => {
                self.nodes.insert(node.clone(), MergedCommand::Reconnect);
                Command::Disconnect(node)
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(number: u16) -> NodeId {
        NodeId::new("n", "h", number).unwrap()
    }

    /// Queues these commands, then returns those that the receiver gets.
    async fn taken(queued: impl IntoIterator<Item = Command>) -> Vec<Command> {
        let (sender, mut commands) = commands();
        for command in queued {
            sender.send(command);
        }
        drop(sender);
        let mut taken = Vec::new();
        while let Some(command) = commands.next().await {
            taken.push(command);
        }
        taken
    }

    #[tokio::test]
    async fn contract_c45_no_command_is_lost_however_many_come_at_once() {
        let all = || (1..=1_000).map(|number| Command::Disconnect(node(number)));
        assert_eq!(taken(all()).await, all().collect::<Vec<_>>());
    }

    #[tokio::test]
    async fn the_last_command_for_a_node_counts_but_a_disconnect_is_kept() {
        use Command::{Disconnect, Leave, Reconnect};
        let down = || Disconnect(node(1));
        let up = || Reconnect(node(1));
        assert_eq!(taken([up(), up()]).await, [up()]);
        assert_eq!(taken([up(), down()]).await, [down()]);
        assert_eq!(taken([down(), up()]).await, [down(), up()]);
        assert_eq!(taken([up(), down(), up()]).await, [down(), up()]);
        assert_eq!(taken([down(), up(), down()]).await, [down()]);
        assert_eq!(taken([Leave, down(), Leave]).await, [down(), Leave]);
    }

    #[tokio::test]
    async fn a_waiting_receiver_gets_a_command_and_later_ones_are_ignored() {
        let (sender, mut commands) = commands();
        let waiting = async { commands.next().await };
        let sending = async { sender.send(Command::Leave) };
        let (command, ()) = tokio::join!(waiting, sending);
        assert_eq!(command, Some(Command::Leave));
        drop(commands);
        sender.send(Command::Disconnect(node(1)));
        assert!(sender.waiting.lock().nodes.is_empty());
    }
}

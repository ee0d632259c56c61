// The overview's events. The journal records the leader and the members again at each start; the page shows each once.

/** Number of events that are shown until the reader requests all. */
const FEW_EVENTS = 5;

/** The latest events of each node that has replied. One URL leads to several nodes, and each has its own journal. */
const journals = new Map();

/** Adds the events of a reply, and returns those of all nodes, newest first. */
function merged(status) {
  const [before, now] = [known.status, status].map((one) => one?.cluster?.cluster);
  if (before && now && before !== now) journals.clear();
  if (status.events) journals.set(status.node_id, status.events.map((event) => ({ ...event, node: status.node_id })));
  return [...journals.values()].flat().sort((a, b) => b.time - a.time);
}

/** Returns the events as `{ time, text, times }`, newest first. Events with the same text are one entry. */
function distinct(events) {
  const facts = new Set();
  const entries = new Map();
  const settled = Math.max(...events.map((event) => (event.event === 'members' && !event.joint ? event.version : -1)));
  for (const event of events.toReversed()) {
    const fact = { leadership: `term ${event.term}`, members: `members ${event.version}` }[event.event];
    if (facts.has(fact) || (event.joint && event.version < settled)) continue;
    if (fact) facts.add(fact);
    // Leaders and members are the cluster's. Any other event is in one node's journal only.
    const text = fact || !event.node ? told(event) : `On ${event.node}: ${told(event)}`;
    const times = fact ? 1 : (entries.get(text)?.times ?? 0) + 1;
    entries.delete(text);
    entries.set(text, { time: event.time, text, times });
  }
  return [...entries.values()].reverse();
}

function happened() {
  const all = distinct(known.events);
  const button = $('all-events');
  const isOpen = button.getAttribute('aria-expanded') === 'true';
  button.hidden = all.length <= FEW_EVENTS;
  put(button, isOpen ? 'Show fewer' : `Show all ${all.length}`);
  const row = ({ time, text, times }) => [{ time }, { text: times > 1 ? `${text} (${times} times)` : text }];
  rows($('happened'), (isOpen ? all : all.slice(0, FEW_EVENTS)).map(row));
}

$('all-events').addEventListener('click', ({ target }) => {
  attribute(target, 'aria-expanded', target.getAttribute('aria-expanded') !== 'true');
  happened();
});

/** An event in words. */
function told(event) {
  const names = (list) => list.toSorted().join(', ') || 'none';
  switch (event.event) {
    case 'leadership': {
      const why = { 'hand-off': 'it was handed over', lost: 'the leader before was lost', silent: 'the leader before had no quorum' }[event.cause];
      return `${called(event.leader)} leads in term ${event.term}${why ? `: ${why}` : ''}`;
    }
    case 'members': return `Members are ${event.joint ? 'changing' : 'set'}: voters ${names(event.voters)}; learners ${names(event.learners)}`;
    case 'command': return `Command ${event.command}: ${event.outcome}`;
    case 'handshake_refused': return `Refused a connection of ${event.name || 'an unknown node'}: ${event.reason}`;
    case 'root_dispute': return `The state root after block ${event.height} was ${event.own} here, and ${event.others.join(', ')} elsewhere`;
    case 'fork': return `Two chains from block ${event.height} on: ${event.reason}`;
    default: return event.event;
  }
}

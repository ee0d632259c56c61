// What the first sentence says. Pure functions: the same answer of `/status` gives the same sentence.

/** For so long a block may be late without a cause: the machine is busy. */
const BUSY = 5000;

const voters = (s) => (s.cluster?.members ?? []).filter((member) => member.voter);
/** The node derives the limit from its timeouts. */
const answers = (s, member) => member.told_ms_ago !== null && member.told_ms_ago <= s.silent_after_ms;
const quorumLost = (s) => voters(s).length > 1 && s.cluster.spare_voters === null;

/** How long a healthy chain may go without a block. */
function patience(s) {
  return s.lazy_interval_ms ? s.lazy_interval_ms * 1.2 + 2000 : Math.max(s.block_time_ms * 3, 800);
}

/** Why no blocks are made, the cause before its consequences; nothing where none is known. */
function cause(s) {
  const { raft, supervisor, cluster, storage, da } = s;
  const leader = raft?.leader;
  const member = leader && cluster?.members.find((one) => one.id === leader.id);
  if (storage.trouble) return `storage error: ${storage.trouble}`;
  if (!raft || !supervisor) return 'parts of this node do not reply';
  if (cluster?.waits_for && cluster.members.length === 0) return cluster.waits_for;
  if (quorumLost(s)) {
    const all = voters(s);
    return `quorum lost, ${all.filter((voter) => answers(s, voter)).length} of ${all.length} voters answer`;
  }
  if (!leader) return 'electing a leader';
  if (member && !answers(s, member)) return `no heartbeat from the leader ${leader.name}`;
  const tie = problems(s).find((problem) => problem.reason?.startsWith('root_tie:'));
  if (tie) return tie.text;
  if (da.max_backlog && da.backlog >= da.max_backlog) return `${count(da.backlog)} blocks wait for DA, the limit`;
  if (leader.id === raft.member_id && supervisor.pause) return supervisor.pause;
  if (member?.reasons.length) return `${leader.name} leads: ${member.reasons.join('; ')}`;
  return problems(s).find((problem) => problem.member === leader.id && problem.reason?.startsWith('held_back:'))?.text ?? '';
}

/** The pool's warnings, as sentences. They never affect readiness. */
const poolConcern = (s) => (s.pool?.warnings ?? []).map((text) => text[0].toUpperCase() + text.slice(1)).join('. ');

/** The deadlines at which an operator should act. */
const near = (s) => (s.deadlines ?? []).filter((one) => one.urgency !== 'none');
const deadlineConcern = (s) => near(s).map((one) => `Deadline: ${one.text}`).join('. ');

/** The node's list of problems, the gravest first. It derives them from the table of reasons. */
const problems = (s) => s.problems ?? [];

/** Ends a long problem after a word, because the list below has all of it. */
const brief = (text) => (text.length > 90 ? `${text.slice(0, 80).replace(/[\s:]+\S*$/, '')}…` : text);

/** What an operator should look at although blocks are made. */
function concern(s) {
  const all = problems(s);
  const waits = s.da.max_backlog && s.da.backlog > s.da.max_backlog / 2;
  const backlog = waits && !s.da.trouble ? [`${count(s.da.backlog)} blocks wait for DA`] : [];
  const isCritical = all[0]?.severity === 'critical';
  const [first = '', ...more] = [...all.map((problem) => problem.text), ...backlog];
  return { level: isCritical ? 'bad' : first ? 'warn' : 'good', worry: more.length ? `${brief(first)} (and ${more.length} more)` : brief(first) };
}

/** The sentence of a node that follows the chain. `waited`: milliseconds since the newest block. */
function following(s, waited) {
  const { follow, tip } = s;
  const left = follow.catch_up;
  if (left && left.blocks_left > 0) {
    const time = left.seconds_left ? `, ${span(left.seconds_left * 1000)} left` : '';
    return { level: 'warn', before: 'Catching up: ', height: tip.height, after: ` of ${follow.highest}${time}` };
  }
  if (s.reasons.length) return { level: 'bad', before: `Not ready: ${s.reasons.join('; ')}` };
  const forwarding = follow.forward_trouble && `Cannot forward to ${follow.forward_trouble}`;
  const worry = (follow.da_trouble && `DA cannot be read: ${follow.da_trouble}`) || forwarding || deadlineConcern(s) || poolConcern(s);
  const after = `, ${span(waited)} ago${worry && `. ${worry}`}`;
  const spoken = `Following${worry && `. ${worry}`}`;
  return { level: worry ? 'warn' : 'good', before: 'Following: ', height: tip.height, after, spoken };
}

/** The sentence, its level, and what a screen reader says when it changes. */
function judge(s, waited) {
  if (s.follow) {
    const sentence = following(s, waited);
    return { spoken: sentence.before.replace(/: $/, ''), ...sentence };
  }
  const paused = s.supervisor?.paused ?? null;
  if (paused !== null && s.raft?.leader && !quorumLost(s)) {
    const before = `Paused by an operator: ${paused}`;
    return { level: 'warn', before, spoken: before };
  }
  const late = waited - patience(s);
  const isLate = quorumLost(s) || s.tip.height === 0 || late > BUSY || (late > 0 && cause(s) !== '');
  if (!isLate) {
    const { level, worry } = concern(s);
    const after = `, ${span(waited)} ago${worry && `. ${worry}`}`;
    const leads = s.raft?.leader ? ` ${s.raft.leader.name} leads.` : '';
    const spoken = `Producing.${leads} ${worry}`;
    return { level, before: 'Producing: ', height: s.tip.height, after, spoken };
  }
  const why = cause(s) || `${s.raft.leader.name} leads, and this node knows no cause`;
  const long = s.tip.height ? `No blocks for ${span(waited)}` : 'No blocks yet';
  return { level: 'bad', before: `${long}: ${why}`, spoken: `No blocks: ${why}` };
}

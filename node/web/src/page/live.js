// The overview: `/status` of the node that served the page, again and again.

/** Milliseconds between two requests, and while nobody looks at the page. */
const POLL = 500;
const POLL_HIDDEN = 5000;
/** A reply may be this late before the page reports the node as silent. */
const SILENT = 3000;
/** A slow node is better than none: the answer counts when it comes. */
const GIVE_UP = 10000;
const DAY = 86400000;
/** A forecast beyond this time means nothing. */
const YEAR = 365 * DAY;

const known = { status: null, submissions: [], events: [], failures: 0, interval: POLL };
let timer = 0;

async function poll() {
  clearTimeout(timer);
  const begun = moment();
  try {
    // The node leaves out the lists that the page has.
    const seen = known.status ? `?recent=${known.status.recent}` : '';
    const answer = await fetch(`/status${seen}`, { cache: 'no-store', signal: AbortSignal.timeout(GIVE_UP) });
    if (!answer.ok) throw new Error(answer.statusText);
    const status = await answer.json();
    if (status.silent) throw new Error('the reply has no status');
    take(status);
  } catch {
    known.failures += 1;
  }
  // A request that began when the page was shown again may have ended first.
  clearTimeout(timer);
  known.interval = document.hidden ? POLL_HIDDEN : POLL;
  timer = setTimeout(poll, Math.max(known.interval - since(begun), 50));
  render();
}

function take(status) {
  node.now = status.now / 1e6;
  node.at = moment();
  known.failures = 0;
  known.submissions = status.da?.submissions ?? known.submissions;
  known.events = merged(status);
  known.status = status;
  if (!status.sandbox) chart();
}

/** One failed or late request is no outage. */
const isOld = () => known.failures > 1 || since(node.at) > known.interval + SILENT;

/** A member's name: before the membership is known, a leader is recorded by its id. */
const called = (id) => known.status.cluster?.members.find((member) => member.id === id)?.name ?? id;

/** Returns a member's colour, by its id or name. It is the same on every page. */
function colour(key) {
  const at = (known.status?.cluster?.members ?? []).findIndex((member) => member.id === key || member.name === key);
  return at < 0 ? '' : `m${at % 7}`;
}

function render() {
  const s = known.status;
  document.body.classList.toggle('old', isOld());
  document.body.classList.toggle('stale', isStale());
  const said = sentence(s);
  putProse($('before'), said.before);
  putProse($('after'), said.after);
  $('newest').hidden = !said.height;
  put($('newest'), `block ${said.height}`);
  attribute($('newest'), 'href', `#/block/${said.height}`);
  if ($('state').className !== said.level) $('state').className = said.level;
  announce(said.spoken);
  const sign = { good: '%230a8f55', warn: '%23e59a12', bad: '%23d3262e', wait: '%23808a96' }[said.level];
  attribute($('icon'), 'href', `data:image/svg+xml,<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 9 9'><circle cx='4.5' cy='4.5' r='4' fill='${sign}'/></svg>`);
  document.querySelectorAll('[data-time]').forEach(age);
  if (!s) return;
  document.title = `${$('sheet').hidden ? said.spoken.split(/[.:]/)[0] : $('sheet-title').textContent} · ${s.chain_id}`;
  put($('where'), `${s.chain_id}, as ${s.node_id} sees it (Baton ${s.version}), ${span(since(node.at))} ago`);
  $('to-wallet').hidden = !s.wallet;
  $('sender-list').hidden = !s.sender_list;
  if (s.sender_list) put($('sender-list'), `From block ${s.sender_list.from}, an admin's ${s.sender_list.mode} list decides who may send, also through DA.`);
  document.body.classList.toggle('sandbox', Boolean(s.sandbox));
  if (isOld() || s.sandbox) return;
  listProblems(s);
  leads(s);
  spare(s);
  cluster(s);
  da(s);
  spending(s.spending);
  archive(s);
  own(s);
  happened();
}

function sentence(s) {
  if (!s) return { level: 'wait', before: known.failures > 0 ? 'The node does not answer' : 'Asking the node…', spoken: '' };
  if (s.sandbox && !isOld()) return { level: 'good', before: `${s.sandbox}, now at `, height: s.tip.height, after: '', spoken: 'Sandbox' };
  // A late reply must not make the last block look overdue.
  if (!isOld()) return judge(s, Math.min(nodeNow(), node.now + POLL) - s.tip.time / 1e6);
  const before = `${s.node_id} has not answered for ${span(since(node.at))}. Last known: `;
  return { level: 'bad', before, height: s.tip.height, after: '', spoken: `${s.node_id} does not answer.` };
}

/** Tells a screen reader what changed, not what merely grew older. */
function announce(text) {
  const constant = (words) => words.replace(/[\d.\u202f]+/g, '');
  if (constant($('spoken').textContent) !== constant(text)) put($('spoken'), text);
}

/** The state of a cell that shows a problem. */
const stateOf = (problem) => (problem.severity === 'warning' ? 'warns' : 'failed');

function listProblems(s) {
  $('problems').hidden = problems(s).length === 0;
  // Several problems can have one remedy.
  const row = (problem, at, all) => [
    { text: problem.text, state: stateOf(problem), prose: true },
    { text: all.findIndex(({ remedy }) => remedy === problem.remedy) === at ? problem.remedy : '', title: problem.runbook, prose: true },
  ];
  rows($('problem-list'), problems(s).map(row));
}

function leads(s) {
  const leader = s.raft?.leader;
  const change = s.leadership?.term === leader?.term ? s.leadership : null;
  $('leads').hidden = Boolean(s.follow);
  put($('leader'), leader?.name ?? 'none');
  put($('leads-for'), leader && `in term ${leader.term}${change ? `, for ${span(nodeNow() - change.since / 1e6)}` : ''}`);
  put($('takeover'), change && takeover(change));
}

function takeover({ before: last, leader, cause, gap_ms }) {
  if (!last) return '';
  const before = called(last);
  const how = { 'hand-off': `${before} handed over`, lost: `${before} was lost`, silent: `${before} had lost its quorum` }[cause];
  const who = before === called(leader) ? 'It was elected again' : how ?? `${before} led before`;
  return gap_ms === null ? who : `${who}: ${span(gap_ms)} without a block`;
}

function spare(s) {
  const all = voters(s);
  const away = all.filter((member) => !answers(s, member));
  const left = s.cluster?.spare_voters ?? null;
  // The others must not only vote: one of them has to make blocks.
  const heirs = all.filter((member) => member.eligible && answers(s, member) && member.id !== s.raft?.leader?.id);
  const may = left > 0 && heirs.length > 0;
  const [answer, why, todo] =
    all.length === 1 ? ['No', 'One node makes this chain: it stops when the node does.', 'baton cluster add NODE@HOST:PORT']
    : left === null ? ['Too many have', `${all.length - away.length} of ${all.length} voters answer, ${Math.floor(all.length / 2) + 1} are needed.`, '']
    : may ? ['Yes', `${left} of ${all.length} voters may stop.`, '']
    : left > 0 || (all.length > 2 && !heirs.length && !away.length) ? ['No', 'No other member is eligible: see below.', '']
    : ['No', `${all.length - away.length} of ${all.length} voters answer, and all of them are needed.`, ''];
  $('spare').hidden = Boolean(s.follow) || all.length === 0;
  $('spare').className = `card ${left === null ? 'bad' : may ? 'good' : 'warn'}`;
  put($('may-fail'), answer);
  put($('spare-why'), why);
  const stopped = away.filter((member) => member.role !== 'record').map((member) => member.name);
  const start = stopped.length ? `Start ${stopped.join(' and ')} again.` : '';
  const record = s.cluster?.record_trouble ? `No third vote: ${s.cluster.record_trouble}` : '';
  put($('spare-do'), todo ? `To add one: ${todo}` : `${start} ${record}`.trim());
}

function cluster(s) {
  const members = s.cluster?.members ?? [];
  $('cluster').hidden = members.length === 0;
  rows($('members'), members.map((member) => {
    const isHere = answers(s, member);
    const behind = member.lag > 0 && { text: count(member.lag), name: member.lag > 10 ? 'odd' : '' };
    return [
      { text: member.name, href: page(member.rpc), name: `member ${colour(member.id)}` },
      { text: member.id === s.raft?.member_id ? `${member.role}, this node` : member.role },
      { text: member.height ?? '–' },
      behind || { text: member.lag === null ? '–' : '0' },
      { text: member.told_ms_ago === null ? 'never' : isHere ? 'now' : `${span(member.told_ms_ago)} ago` },
      { text: s.versions?.[member.name] ?? (member.id === s.raft?.member_id ? s.version : '–') },
      condition(s, member),
    ];
  }));
}

/** A member's last cell. It has a tick only if the member has no problem at all. */
function condition(s, member) {
  if (!answers(s, member)) return { text: 'does not answer', state: 'failed' };
  const own = problems(s).filter((problem) => problem.member === member.id);
  const text = own.map((problem) => problem.reason ?? problem.text).join('; ');
  if (quorumLost(s)) return { text: text || 'no quorum', state: 'failed' };
  if (own.length) return { text, state: stateOf(own[0]) };
  return member.eligible ? { text: 'eligible', state: 'done' } : { text: '–' };
}

/** The page of another member, where its address is one. */
const page = (rpc) => (/^[\w.[\]:-]+:\d+$/.test(rpc ?? '') ? `http://${rpc}/` : null);

function da({ da: { backlog, max_backlog, trouble, headers, data, included, limit_bytes_per_second: rate }, tip }) {
  const limit = rate ? `DA limits blocks to about ${count(rate)} bytes per second` : '';
  put($('da-state'), trouble ? `DA takes no blocks: ${trouble}` : limit);
  $('da-state').className = trouble ? 'failed' : '';
  put($('da-tip'), count(tip.height));
  put($('da-headers'), count(headers));
  put($('da-data'), count(data));
  put($('da-included'), count(included));
  put($('da-backlog'), max_backlog ? `${count(backlog)} of at most ${count(max_backlog)}` : count(backlog));
  $('da-backlog').className = max_backlog && backlog > max_backlog / 2 ? 'odd' : '';
  $('folded').hidden = known.submissions.length === 0;
  rows($('submissions'), known.submissions.slice(0, 6).map((one) => {
    const times = one.attempts > 1 ? ` (${one.attempts} times)` : '';
    return [
      { time: one.time },
      { text: one.from === one.to ? one.from : `${one.from}–${one.to}`, link: `block/${one.from}` },
      { text: one.lane === 'header' ? 'headers' : 'data' },
      { text: one.bytes ? count(one.bytes) : '–' },
      { text: one.gas_price || 'DA node’s' },
      { text: one.by },
      one.da_height === null
        ? { text: `${one.message}${times}`, state: 'failed' }
        : { text: `in DA block ${one.da_height}`, state: 'done' },
    ];
  }));
}

function spending(figures) {
  $('da-cost').parentElement.hidden = $('da-funds').parentElement.hidden = !figures;
  $('da-fees').parentElement.hidden = !figures?.coin;
  if (!figures) return;
  const { cost_tia_per_day, fees_per_day, balance_tia, balance_unknown, days_left } = figures;
  const rounded = (value) => (value >= 100 ? count(Math.round(value)) : value.toLocaleString('en', { maximumSignificantDigits: 3 }));
  const amount = (value, unit) => (value === null ? 'unknown' : `${rounded(value)} ${unit}`);
  put($('da-cost'), amount(cost_tia_per_day, 'TIA'));
  put($('da-fees'), amount(fees_per_day, figures.coin));
  const time = days_left * DAY > YEAR ? 'over a year' : span(days_left * DAY);
  const left = days_left ? `, ${time} left` : '';
  fill($('da-funds'), { text: amount(balance_tia, 'TIA') + left, name: figures.warning ? 'odd' : '' });
  const price = `${figures.gas_price_assumed ? 'an assumed ' : ''}${figures.gas_price_utia} utia per gas`;
  const basis = cost_tia_per_day === null ? '' : `Computed from the last ${span(figures.window_seconds * 1000)}, at ${price}. `;
  put($('da-basis'), basis + (balance_unknown ? `Funds unknown: ${balance_unknown}.` : ''));
}

function archive({ cluster }) {
  const view = cluster?.archive;
  $('archive').hidden = !view;
  if (!view) return;
  const lost = view.lost && `Blocks ${count(view.lost[0])} to ${count(view.lost[1])} are lost`;
  const trouble = [view.trouble, lost].filter(Boolean).join('; ');
  put($('archive-state'), trouble);
  $('archive-state').className = trouble ? 'failed' : '';
  put($('archive-height'), view.height === null ? 'unknown' : count(view.height));
  put($('archive-lag'), span(view.lag_seconds * 1000));
  put($('archive-snapshot'), view.snapshot === null ? 'none' : `block ${count(view.snapshot)}`);
  put($('archive-check'), view.check_age_seconds === null ? 'not yet' : `${span(view.check_age_seconds * 1000)} ago`);
}

function own({ reasons, reads, queue, pool, signer, deadlines = [], disk }) {
  fill($('node-ready'), reasons.length ? { text: reasons.join('; '), state: 'failed' } : { text: 'yes', state: 'done' });
  const full = queue && (queue.txs > queue.max_txs / 2 || queue.bytes > queue.max_bytes / 2);
  fill($('node-queue'), {
    text: queue ? `${count(queue.txs)} of ${count(queue.max_txs)} transactions, ${bytes(queue.bytes)} of ${bytes(queue.max_bytes)}` : 'none',
    name: full ? 'odd' : '',
  });
  $('node-reads').parentElement.hidden = !reads;
  put($('node-reads'), reads);
  $('node-pool').parentElement.hidden = !pool;
  if (pool) {
    const oldest = pool.ready_txs ? ` (oldest ${span(pool.oldest_ready_seconds * 1000)})` : '';
    const text = `${count(pool.ready_txs)} ready${oldest}, ${count(pool.waiting_txs)} waiting, ${count(pool.stuck_senders)} stuck senders`;
    fill($('node-pool'), { text, name: pool.warnings.length ? 'odd' : '' });
  }
  const signed = signer?.guarded ? `signed up to block ${signer.guarded.height}` : signer ? 'signed nothing yet' : 'none';
  fill($('node-signer'), signer?.trouble ? { text: signer.trouble, state: 'failed' } : { text: signed });
  const due = near({ deadlines });
  const foreseeable = deadlines.filter((one) => one.seconds_left * 1000 <= YEAR);
  const next = due.length ? due : foreseeable.sort((a, b) => a.seconds_left - b.seconds_left).slice(0, 1);
  fill($('node-deadline'), { text: next.map((one) => one.text).join('; ') || 'none within a year', name: due.length ? 'odd' : '' });
  const room = disk.free_bytes - disk.min_free_bytes;
  fill($('node-disk'), { text: `${bytes(disk.free_bytes)} free, ${bytes(disk.min_free_bytes)} needed`, name: room < disk.min_free_bytes ? 'odd' : '' });
}

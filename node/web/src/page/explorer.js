// The explorer: sheets that the node writes (`/explorer/…`), shown as they are. The address after `#/` names the sheet.

/** Milliseconds between two requests for a sheet that still changes. */
const AGAIN = 1000;
/** The pause after a slow sheet, as a multiple of the time that the node took for it. */
const PAUSE_FACTOR = 5;

/** The field at which the sequencer's details begin, by kind of sheet. They follow the tables. */
const DETAILS = new Map([['tx', 'Accepted'], ['block', 'Hash']]);

// A wallet's link, such as `/tx/0x…`, names the sheet with the same path.
if (location.pathname !== '/') history.replaceState(null, '', `/#${location.pathname.replace(/\/+$/, '')}`);

const path = () => (location.hash.startsWith('#/') ? location.hash.slice(2) : '');
let again = 0;

/** The shown sheet: when it arrived, the pause until its next request, and whether it can change. */
const view = { at: moment(), pause: AGAIN, isLive: false };
const isStale = () => view.isLive && since(view.at) > view.pause + SILENT;

/** The scroll positions by entry of the browser's history, and the current entry. */
const positions = new Map();
let entry = null;
history.scrollRestoration = 'manual';

/** Stores the position in the former entry, and returns that in the current one. */
function enter() {
  positions.set(entry, scrollY);
  if (!history.state) history.replaceState(Math.random(), '');
  entry = history.state;
  return positions.get(entry) ?? 0;
}

async function ask(wanted) {
  if (wanted === 'wallet' && known.status?.app === 'evm') return walletSheet(known.status);
  const answer = await fetch(`/explorer/${wanted}`, { cache: 'no-store', signal: AbortSignal.timeout(10000) });
  if (answer.ok) return answer.json();
  // A missing block may be the next one.
  return { title: answer.status === 404 ? 'Nothing is here' : 'The node cannot say', live: true, fields: [], tables: [] };
}

function heads(place, names) {
  if (place.textContent === names.join('')) return;
  const row = document.createElement('tr');
  for (const name of names) row.append(Object.assign(document.createElement('th'), { textContent: name }));
  place.replaceChildren(row);
}

/** Makes a place show tables: what is there already is changed, not replaced. */
function tables(place, list) {
  while (place.children.length > list.length) place.lastElementChild.remove();
  list.forEach((wanted, at) => {
    let part = place.children[at];
    if (!part) {
      part = document.createElement('section');
      const [title, scroll, table, more] = ['h3', 'div', 'table', 'p'].map((tag) => document.createElement(tag));
      scroll.className = 'scroll';
      scroll.append(table);
      table.append(document.createElement('thead'), document.createElement('tbody'));
      part.append(title, scroll, more);
      place.append(part);
    }
    const [title, scroll, more] = part.children;
    const [table] = scroll.children;
    put(title, wanted.title);
    title.hidden = !wanted.title;
    heads(table.tHead, wanted.columns);
    rows(table.tBodies[0], wanted.rows, wanted.columns);
    attribute(table, 'class', wanted.columns.length ? 'list' : 'pairs');
    attribute(scroll, 'data-empty', wanted.rows.length ? null : 'none');
    more.hidden = !wanted.more;
    if (wanted.more) fill(more, wanted.more);
  });
}

/** Makes a description list show labelled cells. */
function fields(list, wanted) {
  while (list.children.length > wanted.length) list.lastElementChild.remove();
  wanted.forEach(([name, cell], at) => {
    let row = list.children[at];
    if (!row) {
      row = document.createElement('div');
      row.append(document.createElement('dt'), document.createElement('dd'));
      list.append(row);
    }
    put(row.children[0], name);
    fill(row.children[1], cell);
  });
  list.hidden = wanted.length === 0;
}

/** Shows a sheet. Its leading fields that have a state are its result. */
function show(sheet, kind) {
  const all = sheet.fields;
  const plain = all.findIndex(([, cell]) => !cell.state);
  const results = plain < 0 ? all.length : plain;
  const found = all.findLastIndex(([name]) => name === DETAILS.get(kind));
  const details = found > 1 ? found : all.length;
  attribute($('sheet'), 'data-kind', kind);
  put($('sheet-title'), sheet.title);
  fields($('sheet-result'), all.slice(0, results));
  attribute($('sheet-result'), 'data-state', all[0]?.[1].state);
  fields($('sheet-fields'), all.slice(results, details));
  // A transaction's token transfers belong to its result.
  const transfers = kind === 'tx' && sheet.tables[0]?.title.startsWith('Token transfers') ? 1 : 0;
  tables($('sheet-transfers'), sheet.tables.slice(0, transfers));
  tables($('sheet-tables'), sheet.tables.slice(transfers));
  fields($('sheet-details'), all.slice(details));
  $('sequencing').hidden = details === all.length;
  $('wallet').hidden = kind !== 'wallet' || !known.status?.wallet;
  if (!$('wallet').hidden) walletButtons();
}

/** Shows what the address names; `isNew`: the reader has just come there. */
async function explore(isNew) {
  clearTimeout(again);
  const wanted = path();
  const position = isNew ? enter() : null;
  if (isNew) Object.assign(view, { at: moment(), pause: 0, isLive: true });
  const begun = moment();
  $('live').hidden = wanted !== '';
  $('sheet').hidden = wanted === '';
  document.body.classList.toggle('exploring', wanted !== '');
  const isSeen = !document.hidden && !isOld();
  let sheet = null;
  let txs = null;
  try {
    if (isNew || isSeen) [sheet, txs] = await Promise.all([ask(wanted || 'latest'), wanted ? null : ask('latest/txs')]);
  } catch {
    // The first sentence says that the node does not answer.
  }
  if (wanted !== path()) return;
  if (sheet?.go) {
    location.replace(`#/${sheet.go}`);
    return;
  }
  if (sheet) Object.assign(view, { at: moment(), pause: Math.max(AGAIN, since(begun) * PAUSE_FACTOR), isLive: sheet.live });
  // The former sheet must not pass for this one.
  else if (isNew && wanted) show({ title: 'The node does not answer', fields: [], tables: [] }, '');
  if (sheet && wanted) show(sheet, wanted.split('/')[0]);
  else if (sheet) tables($('latest'), sheet.tables.map((table) => ({ ...table, more: null })));
  if (txs?.tables.length) {
    $('transactions').hidden = txs.tables[0].rows.length === 0;
    tables($('latest-txs'), txs.tables);
  }
  if (isNew && wanted) $('sheet-title').focus({ preventScroll: true });
  if (isNew) scrollTo(0, position);
  clearTimeout(again);
  if (!sheet || sheet.live) again = setTimeout(explore, sheet ? view.pause : AGAIN);
}

$('search').addEventListener('submit', (event) => {
  event.preventDefault();
  const text = $('query').value.trim();
  const wanted = `find/${encodeURIComponent(text)}`;
  if (wanted === path()) explore(true);
  else if (text) location.hash = `#/${wanted}`;
});
// The list of the newest blocks moves on, so the way back from a block names the heights that were shown.
$('sheet-tables').addEventListener('click', ({ target, ctrlKey, metaKey }) => {
  const newest = $('sheet-tables').querySelector('td')?.textContent;
  if (path() === 'blocks' && target.closest('a') && !ctrlKey && !metaKey) history.replaceState(history.state, '', `#/blocks/${Number(newest) + 1}`);
});
addEventListener('hashchange', () => explore(true));
document.addEventListener('visibilitychange', () => document.hidden || poll());

setInterval(render, 250);
// The settings for wallets come with the first answer.
const first = poll();
if (path() === 'wallet') first.then(() => explore(true));
else explore(true);

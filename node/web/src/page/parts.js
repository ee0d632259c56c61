'use strict';
// Helpers that put text on the page. Whatever comes from the node becomes text: nothing here reads markup.
// A node of the document is changed only where it differs, so that selections, focus and screen readers stay put.

const $ = (id) => document.getElementById(id);

function put(place, text) {
  const wanted = String(text ?? '');
  if (place.textContent !== wanted) place.textContent = wanted;
}

/** Like `put`, but shows the parts between backticks as code. */
function putProse(place, text) {
  const parts = String(text ?? '').split('`');
  if (place.textContent === parts.join('')) return;
  place.replaceChildren(...parts.map((part, at) => (at % 2 ? Object.assign(document.createElement('code'), { textContent: part }) : part)));
}

function attribute(place, name, value) {
  if (value === null || value === undefined) place.removeAttribute(name);
  else if (place.getAttribute(name) !== String(value)) place.setAttribute(name, value);
}

/** Puts a cell into a place: `text`, `link` (a sheet of the explorer), `href`, `time`, `state`, `code`, `prose`, `title`, `name` (a class). */
function fill(place, cell) {
  const tag = cell.link || cell.href ? 'A' : 'SPAN';
  let inner = place.firstElementChild;
  if (inner?.tagName !== tag) {
    inner = document.createElement(tag);
    place.replaceChildren(inner);
  }
  attribute(inner, 'href', cell.link ? `#/${cell.link}` : cell.href);
  attribute(inner, 'data-time', cell.time ? cell.time / 1e6 : null);
  if (!cell.time) attribute(inner, 'title', cell.title);
  if (cell.time) age(inner);
  else if (cell.prose) putProse(inner, cell.text);
  else put(inner, cell.text);
  const names = [cell.state, cell.code && 'code', cell.name].filter(Boolean).join(' ');
  if (place.className !== names) place.className = names;
}

/** Makes a table's body show these rows of cells. On a phone, the names of the `columns` label the cells. */
function rows(body, list, columns = []) {
  while (body.rows.length > list.length) body.deleteRow(-1);
  list.forEach((cells, at) => {
    const row = body.rows[at] ?? body.insertRow();
    while (row.cells.length > cells.length) row.deleteCell(-1);
    cells.forEach((cell, column) => {
      fill(row.cells[column] ?? row.insertCell(), cell);
      attribute(row.cells[column], 'data-label', columns[column]);
      attribute(row.cells[column], 'data-short', String(cell.text).length <= 24 ? '' : null);
    });
  });
}

/** A duration in as much detail as it matters. */
function span(ms) {
  const seconds = Math.max(ms, 0) / 1000;
  const [minutes, hours] = [Math.floor(seconds / 60), Math.floor(seconds / 3600)];
  if (seconds < 10) return `${seconds.toFixed(1)} s`;
  if (seconds < 100) return `${Math.floor(seconds)} s`;
  if (minutes < 100) return `${minutes} min`;
  return hours < 48 ? `${hours} h ${minutes % 60} min` : `${count(Math.floor(hours / 24))} days`;
}

function bytes(count) {
  const units = ['bytes', 'kB', 'MB', 'GB', 'TB'];
  let unit = 0;
  for (; count >= 1000 && unit < units.length - 1; unit += 1) count /= 1000;
  return `${unit && count < 100 ? count.toFixed(1) : Math.round(count)} ${units[unit]}`;
}

const count = (number) => Number(number).toLocaleString('en').replaceAll(',', '\u202f');

// Two clocks: one stands still while the machine sleeps, the other can be set.
const moment = () => ({ steady: performance.now(), wall: Date.now() });
const since = (then) => Math.max(performance.now() - then.steady, Date.now() - then.wall, 0);

/** The node's clock: the browser's may be wrong. `at` is when the node last answered. */
const node = { now: Date.now(), at: moment() };
const nodeNow = () => node.now + since(node.at);

/** Shows how long ago the time of an element was. A labelled value also shows the date. */
function age(place) {
  const time = Number(place.dataset.time);
  const date = place.closest('dd') ? ` (${new Date(time).toISOString().slice(0, 19).replace('T', ' ')} UTC)` : '';
  put(place, `${span(nodeNow() - time)} ago${date}`);
  attribute(place, 'title', new Date(time).toLocaleString());
}

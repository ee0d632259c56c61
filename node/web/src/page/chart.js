// The chart of the last minute: one bar per second, in the colour of the leader. The node counts the blocks by their timestamps.

const SECONDS = 60;

/** The numbers of blocks by second, and the newest block's second. `until` is the first second that is not drawn. */
const minute = { blocks: new Map(), newest: 0, until: 0, isLoading: false };

const bars = Array.from({ length: SECONDS }, (_, at) => {
  const bar = document.createElementNS('http://www.w3.org/2000/svg', 'rect');
  bar.setAttribute('x', at + 0.1);
  bar.setAttribute('width', 0.8);
  $('minute').append(bar);
  return bar;
});

/** Requests the seconds that the page lacks, once per second while the overview is visible. */
async function chart() {
  const until = Math.floor(node.now / 1000);
  if (minute.isLoading || until === minute.until || document.hidden || $('live').hidden) return;
  minute.isLoading = true;
  try {
    const answer = await fetch(`/explorer/latest/since/${minute.newest}`, { cache: 'no-store', signal: AbortSignal.timeout(GIVE_UP) });
    const { first, blocks } = await answer.json();
    blocks.forEach((number, at) => minute.blocks.set(first + at, number));
    Object.assign(minute, { newest: first + blocks.length - 1, until });
    for (const second of minute.blocks.keys()) {
      if (second < until - SECONDS || second > minute.newest) minute.blocks.delete(second);
    }
    draw();
  } catch {
    // The first sentence reports a node that does not answer.
  }
  minute.isLoading = false;
}

/** Rounds the top of the axis up, so that its half is a round number too. */
function axisTop(most) {
  const scale = 10 ** Math.floor(Math.log10(Math.max(most / 2, 1)));
  return [2, 4, 6, 8, 10, 12, 16, 20].map((step) => step * scale).find((top) => top >= most);
}

/** Returns the leader at a time in nanoseconds, as far as the events reach. */
function leaderAt(time) {
  const current = known.status.leadership;
  if (current && current.since <= time) return current.leader;
  return known.events.find((event) => event.event === 'leadership' && event.time <= time)?.leader;
}

function draw() {
  const first = minute.until - SECONDS;
  const numbers = bars.map((_, at) => minute.blocks.get(first + at) ?? 0);
  const top = axisTop(Math.max(...numbers));
  bars.forEach((bar, at) => {
    const high = (numbers[at] / top) * 20;
    attribute(bar, 'y', 20 - high);
    attribute(bar, 'height', high);
    attribute(bar, 'class', colour(leaderAt((first + at + 1) * 1e9)));
  });
  put($('axis-top'), count(top));
  put($('axis-half'), count(top / 2));
  const total = numbers.reduce((sum, number) => sum + number);
  attribute($('minute'), 'aria-label', `${total} blocks in the last minute`);
}

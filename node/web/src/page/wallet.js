// "Add to wallet": the chain's settings, and a button for each wallet in this browser (EIP-3085, EIP-6963).

/** The error code for a request that the user rejected (EIP-1193). */
const REJECTED = 4001;

/** Wallets that have announced themselves, by their id. */
const wallets = new Map();
addEventListener('eip6963:announceProvider', ({ detail }) => wallets.set(detail.info.uuid, { name: detail.info.name, provider: detail.provider }));
dispatchEvent(new Event('eip6963:requestProvider'));

const isSecure = (url) => /^https:/i.test(url);
/** EIP-3085 refuses plain HTTP, but common wallets take it from the user's own machine. */
const isLocal = (url) => /^http:..(localhost|127\.0\.0\.1)([:/]|$)/i.test(url);

/** Returns the parameters of `wallet_addEthereumChain`. */
function network({ chain_id: name, wallet }) {
  const url = wallet.url ?? `http://${location.hostname}:${wallet.port}`;
  // The explorer is optional, so it must not be the cause of a refusal.
  const hasExplorer = isSecure(location.origin) || (isLocal(location.origin) && isLocal(url));
  return {
    chainId: wallet.chain_id,
    chainName: name,
    nativeCurrency: { name: wallet.symbol, symbol: wallet.symbol, decimals: 18 },
    rpcUrls: [url],
    ...(hasExplorer && { blockExplorerUrls: [location.origin] }),
  };
}

/** Returns the sheet with the settings. */
function walletSheet(status) {
  if (!status.wallet) return { title: 'This node offers no settings for wallets', fields: [], tables: [] };
  const { chainId, chainName, nativeCurrency, rpcUrls } = network(status);
  const fields = [
    ['Network name', chainName],
    ['RPC URL', rpcUrls[0]],
    ['Chain id', BigInt(chainId).toString()],
    ['Currency symbol', nativeCurrency.symbol],
    ['Explorer URL', location.origin],
  ];
  // A wallet can announce itself after the page has loaded.
  return { title: 'Add to wallet', live: true, fields: fields.map(([name, text]) => [name, { text, code: true }]), tables: [] };
}

function walletButtons() {
  const found = wallets.size || !window.ethereum ? [...wallets.values()] : [{ name: 'your wallet', provider: window.ethereum }];
  $('no-wallet').hidden = found.length > 0;
  const labels = found.map(({ name }) => `Add to ${name}`);
  if ($('wallet-buttons').textContent === labels.join('')) return;
  const button = ({ provider }, at) => Object.assign(document.createElement('button'), { textContent: labels[at], onclick: () => addTo(provider) });
  $('wallet-buttons').replaceChildren(...found.map(button));
}

async function addTo(provider) {
  const report = (text, state) => fill($('wallet-result'), { text, state });
  const wanted = network(known.status);
  report('Confirm in your wallet.', 'waits');
  try {
    await provider.request({ method: 'wallet_addEthereumChain', params: [wanted] });
    report('The network is in your wallet.', 'done');
  } catch (error) {
    const cause = isSecure(wanted.rpcUrls[0]) ? '' : ' Wallets need an RPC URL with HTTPS, which the operator sets in eth.public_url.';
    const refusal = `The wallet refused (${error?.message ?? error}).${cause} Enter the values above as a custom network.`;
    report(error?.code === REJECTED ? 'Cancelled in the wallet.' : refusal, 'failed');
  }
}

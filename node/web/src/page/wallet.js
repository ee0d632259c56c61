// "Add to wallet": the chain's settings, and a button for each wallet in this browser (EIP-3085, EIP-6963).

/** The error code for a request that the user rejected (EIP-1193). */
const REJECTED = 4001;

/** Wallets that have announced themselves, by their id. */
const wallets = new Map();
addEventListener('eip6963:announceProvider', ({ detail }) => wallets.set(detail.info.uuid, { name: detail.info.name, provider: detail.provider }));
dispatchEvent(new Event('eip6963:requestProvider'));

/** Returns the parameters of `wallet_addEthereumChain`. */
function network({ chain_id: name, wallet }) {
  return {
    chainId: wallet.chain_id,
    chainName: name,
    nativeCurrency: { name: wallet.symbol, symbol: wallet.symbol, decimals: 18 },
    rpcUrls: [wallet.url ?? `http://${location.hostname}:${wallet.port}`],
    blockExplorerUrls: [location.origin],
  };
}

/** Returns the sheet with the settings. */
function walletSheet(status) {
  if (!status.wallet) return { title: 'This node offers no settings for wallets', fields: [], tables: [] };
  const { chainId, chainName, nativeCurrency, rpcUrls, blockExplorerUrls } = network(status);
  const fields = [
    ['Network name', chainName],
    ['RPC URL', rpcUrls[0]],
    ['Chain id', BigInt(chainId).toString()],
    ['Currency symbol', nativeCurrency.symbol],
    ['Explorer URL', blockExplorerUrls[0]],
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
  report('Confirm in your wallet.', 'waits');
  try {
    await provider.request({ method: 'wallet_addEthereumChain', params: [network(known.status)] });
    report('The network is in your wallet.', 'done');
  } catch (error) {
    report(error?.code === REJECTED ? 'Cancelled in the wallet.' : `The wallet refused: ${error?.message ?? error}`, 'failed');
  }
}

//! Encodes, signs and decodes blob transactions.
//!
//! A `BlobTx` wraps the blobs and a Cosmos transaction with one `MsgPayForBlobs`. The signature and the hash cover only
//! the inner transaction, which has the blobs' commitments.

use baton_messages::da::{Blob, Namespace};
use baton_messages::types::Hash;
use bytes::Bytes;
use prost::Message;

use crate::address::Address;
use crate::key::{self, AccountKey};
use crate::proto::{
    Any, AuthInfo, BlobProto, BlobTx, Coin, Fee, ModeInfo, MsgPayForBlobs, PubKey, SignDoc, SignerInfo,
    SingleMode, TxBody, TxRaw, type_url,
};

/// Celestia's limit on a transaction with its blobs.
pub const MAX_TX_BYTES: usize = 8 << 20;

const TYPE_ID: &str = "BLOB";
const SIGN_MODE_DIRECT: ModeInfo = ModeInfo { single: Some(SingleMode { mode: 1 }) };

/// The fields of a transaction that do not follow from its key and blobs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Terms {
    pub sequence: u64,
    pub gas: u64,
    pub fee_utia: u64,
    pub granter: Option<Address>,
    /// The last DA block that may include the transaction. Zero sets no limit.
    pub timeout_height: u64,
}

/// A transaction that is ready for a broadcast.
#[derive(Clone, Debug)]
pub struct Signed {
    pub terms: Terms,
    pub hash: Hash,
    pub bytes: Bytes,
}

/// Signs a transaction that is valid only on the network `chain_id`. Hashes every byte of the blobs.
#[must_use]
pub fn sign(key: &AccountKey, chain_id: &str, account_number: u64, terms: Terms, blobs: &[Blob]) -> Signed {
    let message = Any::pack(type_url::PAY_FOR_BLOBS, &pay_for_blobs(&key.address(), blobs));
    let body = TxBody { messages: vec![message], timeout_height: terms.timeout_height };
    let signer = SignerInfo {
        public_key: Some(Any::pack(type_url::PUBLIC_KEY, &PubKey { key: key.public().to_vec() })),
        mode_info: Some(SIGN_MODE_DIRECT),
        sequence: terms.sequence,
    };
    let fee = Fee {
        amount: vec![Coin::of(terms.fee_utia)],
        gas_limit: terms.gas,
        granter: terms.granter.as_ref().map(Address::to_string).unwrap_or_default(),
    };
    let auth_info = AuthInfo { signer_infos: vec![signer], fee: Some(fee) };
    let mut raw =
        TxRaw { body: body.encode_to_vec(), auth_info: auth_info.encode_to_vec(), signatures: vec![] };
    let signature = key.sign(digest(&raw, chain_id, account_number));
    raw.signatures.push(signature.to_vec());
    let wrapper = wrap(&raw, blobs);
    Signed { terms, hash: Hash::of(&wrapper.tx), bytes: wrapper.encode_to_vec().into() }
}

fn pay_for_blobs(signer: &Address, blobs: &[Blob]) -> MsgPayForBlobs {
    MsgPayForBlobs {
        signer: signer.to_string(),
        namespaces: blobs.iter().map(|blob| blob.namespace.0.to_vec()).collect(),
        blob_sizes: blobs.iter().map(|blob| u32::try_from(blob.data.len()).unwrap_or(u32::MAX)).collect(),
        share_commitments: blobs.iter().map(|blob| blob.commitment().0.to_vec()).collect(),
        share_versions: vec![0; blobs.len()],
    }
}

fn digest(raw: &TxRaw, chain_id: &str, account_number: u64) -> Hash {
    let document = SignDoc {
        body: raw.body.clone(),
        auth_info: raw.auth_info.clone(),
        chain_id: chain_id.to_owned(),
        account_number,
    };
    Hash::of(&document.encode_to_vec())
}

fn wrap(raw: &TxRaw, blobs: &[Blob]) -> BlobTx {
    let blobs = blobs.iter().map(|blob| BlobProto {
        namespace_id: blob.namespace.0[1..].to_vec(),
        data: blob.data.clone(),
        share_version: 0,
        namespace_version: blob.namespace.0[0].into(),
    });
    BlobTx { tx: raw.encode_to_vec(), blobs: blobs.collect(), type_id: TYPE_ID.to_owned() }
}

/// The reason why bytes are not a valid blob transaction.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Protobuf(#[from] prost::DecodeError),
    #[error("expected {0}")]
    Expected(&'static str),
}

/// A transaction that has passed the checks that need no state.
#[derive(Clone, Debug)]
pub struct Decoded {
    pub signer: Address,
    pub terms: Terms,
    pub hash: Hash,
    /// Each blob with its commitment.
    pub blobs: Vec<(Blob, Hash)>,
    public_key: Vec<u8>,
    raw: TxRaw,
}

impl Decoded {
    /// Decodes a transaction of one signer, in direct mode and with blobs of share version 0.
    ///
    /// # Errors
    ///
    /// Returns an error if the encoding is not canonical, or if the message does not describe the key and the blobs.
    pub fn new(bytes: &Bytes) -> Result<Self, Error> {
        let wrapper = BlobTx::decode(bytes.clone())?;
        let raw = TxRaw::decode(wrapper.tx.as_slice())?;
        let blobs = wrapper.blobs.into_iter().map(user_blob).collect::<Result<Vec<_>, _>>()?;
        if blobs.is_empty() || wrap(&raw, &blobs).encode_to_vec() != bytes[..] {
            return Err(Error::Expected("a canonical BlobTx with blobs of version 0"));
        }
        let body = TxBody::decode(raw.body.as_slice())?;
        let auth_info = AuthInfo::decode(raw.auth_info.as_slice())?;
        let info = only(&auth_info.signer_infos)
            .filter(|info| info.mode_info == Some(SIGN_MODE_DIRECT))
            .ok_or(Error::Expected("one signer in direct mode"))?;
        let public_key = info.public_key.as_ref().and_then(|key| key.unpack::<PubKey>(type_url::PUBLIC_KEY));
        let public_key = public_key.ok_or(Error::Expected("a secp256k1 key"))?.key;
        let signer = Address::of(&public_key);
        let message = only(&body.messages)
            .and_then(|message| message.unpack::<MsgPayForBlobs>(type_url::PAY_FOR_BLOBS))
            .filter(|message| *message == pay_for_blobs(&signer, &blobs))
            .ok_or(Error::Expected("one MsgPayForBlobs that matches the key and the blobs"))?;
        let fee = auth_info.fee.as_ref().ok_or(Error::Expected("a fee"))?;
        let granter = (!fee.granter.is_empty()).then(|| fee.granter.parse::<Address>()).transpose();
        let terms = Terms {
            sequence: info.sequence,
            gas: fee.gas_limit,
            fee_utia: only(&fee.amount).and_then(Coin::utia).ok_or(Error::Expected("a fee in utia"))?,
            granter: granter.map_err(|_| Error::Expected("a valid granter"))?,
            timeout_height: body.timeout_height,
        };
        let commitments = message.share_commitments.into_iter();
        let commitments =
            commitments.map(|bytes| Hash(bytes.try_into().expect("it equals a computed commitment")));
        let blobs = blobs.into_iter().zip(commitments).collect();
        Ok(Self { signer, terms, hash: Hash::of(&wrapper.tx), blobs, public_key, raw })
    }

    /// Returns whether the signature is valid for this network and account.
    #[must_use]
    pub fn is_signed_for(&self, chain_id: &str, account_number: u64) -> bool {
        let digest = digest(&self.raw, chain_id, account_number);
        only(&self.raw.signatures).is_some_and(|signature| key::verify(&self.public_key, digest, signature))
    }
}

fn user_blob(blob: BlobProto) -> Result<Blob, Error> {
    let id = blob.namespace_id;
    if id.len() != 28 || id[..18] != [0; 18] || id[18..27] == [0; 9] || blob.data.is_empty() {
        return Err(Error::Expected("blobs with data, in namespaces that are not reserved"));
    }
    let mut namespace = [0; 29];
    namespace[1..].copy_from_slice(&id);
    Ok(Blob { namespace: Namespace(namespace), data: blob.data })
}

fn only<T>(items: &[T]) -> Option<&T> {
    if items.len() == 1 { items.first() } else { None }
}

#[cfg(test)]
mod tests;

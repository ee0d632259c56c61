// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.20;

import {TokenRouter} from "@hyperlane-xyz/core/contracts/token/libs/TokenRouter.sol";

interface IMintPrecompile {
    function mint(address to, uint256 amount) external;
    function burn(address from, uint256 amount) external;
    function allowlist(address account) external view returns (bool);
}

/// A Hyperlane router that mints the native coin for incoming transfers and burns it for outgoing ones.
///
/// Amounts are not scaled, so the remote coin must have 18 decimals. The deployer is the owner.
/// This contract has not been audited.
contract NativeMinter is TokenRouter {
    IMintPrecompile private constant PRECOMPILE = IMintPrecompile(address(0xF100));

    /// Coins minted minus coins burnt by this router, in wei.
    uint256 public minted;

    /// A refusal by the precompile uses up all gas and has no reason, so the router checks first.
    modifier whenListed() {
        require(PRECOMPILE.allowlist(address(this)), "NativeMinter: not on the allow-list");
        _;
    }

    constructor(address mailbox_) TokenRouter(1, 1, mailbox_) {
        (bool ok, bytes memory reply) = address(PRECOMPILE).staticcall(
            abi.encodeCall(IMintPrecompile.allowlist, (address(this)))
        );
        require(ok && reply.length == 32, "NativeMinter: the chain has no mint precompile");
    }

    /// Hyperlane denotes the native coin by the zero address.
    function token() public pure override returns (address) {
        return address(0);
    }

    function _transferFromSender(uint256 amount) internal override whenListed {
        require(msg.value >= amount, "NativeMinter: value below amount");
        // Genesis balances have no collateral, so the remote router could not pay out a larger amount.
        require(amount <= minted, "NativeMinter: amount above bridged supply");
        minted -= amount;
        PRECOMPILE.burn(address(this), amount);
    }

    /// Minting runs no code of the recipient, so a recipient cannot refuse a transfer or re-enter.
    function _transferTo(address recipient, uint256 amount) internal override whenListed {
        minted += amount;
        PRECOMPILE.mint(recipient, amount);
    }
}

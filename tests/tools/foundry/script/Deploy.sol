// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.20;

import {Box} from "../contracts/Box.sol";

interface Cheats {
    function startBroadcast() external;
}

contract Deploy {
    /// Deploys a box through the CREATE2 proxy, and stores the squares of 1 to `count`.
    function run(uint256 count) external returns (Box box) {
        Cheats(address(uint160(uint256(keccak256("hevm cheat code"))))).startBroadcast();
        box = new Box{salt: bytes32(count)}();
        for (uint256 key = 1; key <= count; key++) {
            box.store(key, key * key);
        }
    }
}

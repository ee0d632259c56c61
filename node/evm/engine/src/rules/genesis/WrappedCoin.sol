// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.30;

/// The chain's native coin as an ERC-20 token, with the interface of wrapped ether.
///
/// It has no constructor, because its code is placed in the genesis. `scripts/contracts.sh` compiles it.
contract WrappedCoin {
    /// The genesis sets these two, in slots 0 and 1.
    string public name;
    string public symbol;
    uint8 public constant decimals = 18;

    mapping(address owner => uint256) public balanceOf;
    mapping(address owner => mapping(address spender => uint256)) public allowance;

    event Transfer(address indexed from, address indexed to, uint256 amount);
    event Approval(address indexed owner, address indexed spender, uint256 amount);
    event Deposit(address indexed owner, uint256 amount);
    event Withdrawal(address indexed owner, uint256 amount);

    /// There is no fallback function, so a call of a missing function such as `permit` fails.
    receive() external payable {
        deposit();
    }

    function totalSupply() external view returns (uint256) {
        return address(this).balance;
    }

    function deposit() public payable {
        balanceOf[msg.sender] += msg.value;
        emit Deposit(msg.sender, msg.value);
    }

    /// Forwards all gas, because a multisig or a delegated account needs more than the stipend to receive coins.
    function withdraw(uint256 amount) external {
        debit(msg.sender, amount);
        emit Withdrawal(msg.sender, amount);
        (bool paid,) = msg.sender.call{value: amount}("");
        require(paid, "the caller refused the coins");
    }

    /// The largest amount is an allowance without a limit.
    function approve(address spender, uint256 amount) external returns (bool) {
        allowance[msg.sender][spender] = amount;
        emit Approval(msg.sender, spender, amount);
        return true;
    }

    function transfer(address to, uint256 amount) external returns (bool) {
        move(msg.sender, to, amount);
        return true;
    }

    /// An owner needs no allowance for its own tokens. Routers rely on that.
    function transferFrom(address from, address to, uint256 amount) external returns (bool) {
        uint256 allowed = from == msg.sender ? type(uint256).max : allowance[from][msg.sender];
        if (allowed < type(uint256).max) {
            require(amount <= allowed, "insufficient allowance");
            allowance[from][msg.sender] = allowed - amount;
        }
        move(from, to, amount);
        return true;
    }

    function move(address from, address to, uint256 amount) private {
        debit(from, amount);
        balanceOf[to] += amount;
        emit Transfer(from, to, amount);
    }

    function debit(address owner, uint256 amount) private {
        uint256 held = balanceOf[owner];
        require(amount <= held, "insufficient balance");
        balanceOf[owner] = held - amount;
    }
}

# shellcheck shell=bash
# Checks BN254, MODEXP and P-256, which run on mcl and AWS-LC. No other test has the packages' C and C++ compiler.

# Prints each hexadecimal number as 32 bytes.
words() { printf '%64s' "$@" | tr ' ' 0; }

precompile_returns() { # URL, description, address, input, output
    local request
    request=$(jq --null-input --arg to "0x$(printf %040x "$3")" --arg input "0x$4" \
        '{jsonrpc: "2.0", id: 1, method: "eth_call", params: [{$to, $input}, "latest"]}')
    equal "$2" "$(curl -fsS --json "$request" "$1" | jq -r '.result // .error')" "0x$5"
}

check_precompiles() { # URL
    # BN254: the generator of G1 is (1, 2). These are its negation, and the generator of G2.
    local negated g2
    negated=$(words 1 30644e72e131a029b85045b68181585d97816a916871ca8d3c208c16d87cfd45)
    g2=198e9393920d483a7260bfb731fb5d25f1aa493335a9e71297e485b7aef312c2
    g2+=1800deef121f1e76426a00665e5c4479674322d4f75edadd46debd5cd992f6ed
    g2+=090689d0585ff075ec9e99ad690c3395bc4b313370b38ef355acdadcd122975b
    g2+=12c85ea5db8c6deb4aab71808dcb408fe3d1e7690c43d37b4ce6cc0166fa7daa
    local order_less_one=30644e72e131a029b85045b68181585d2833e84879b9709143e1f593f0000000
    precompile_returns "$1" "a BN254 product" 7 "$(words 1 2 "$order_less_one")" "$negated"
    precompile_returns "$1" "pairings that cancel" 8 "$(words 1 2)$g2$negated$g2" "$(words 1)"
    precompile_returns "$1" "a single pairing" 8 "$(words 1 2)$g2" "$(words 0)"

    # 2 to the power of 2^255 + 1, modulo 2^2048 - 1.
    local exponent modulus
    exponent=8$(printf %063d 1) modulus=$(printf 'ff%.0s' {1..256})
    precompile_returns "$1" "a power" 5 "$(words 20 20 100 2)$exponent$modulus" "$(printf %0512d 2)"

    # P-256: if the key, the nonce and the hash are 1, the signature is x and x + 1 of the generator.
    local x=6b17d1f2e12c4247f8bce6e563a440f277037d812deb33a0f4a13945d898c296
    local y=4fe342e2fe1a7f9b8ee7eb4a7c0f9e162bce33576b315ececbb6406837bf51f5
    precompile_returns "$1" "a valid signature" 0x100 "$(words 1)$x${x%6}7$x$y" "$(words 1)"
    precompile_returns "$1" "a signature of another hash" 0x100 "$(words 2)$x${x%6}7$x$y" ""
}

# shellcheck shell=bash
# Checks the precompiles that run on mcl, AWS-LC and blst. No other test has the packages' C and C++ compiler.

# Prints each hexadecimal number as 32 bytes.
words() { printf '%64s' "$@" | tr ' ' 0; }

# Prints the output without `0x`, or the error.
call_precompile() { # URL, address, input
    local request
    request=$(jq --null-input --arg to "0x$(printf %040x "$2")" --arg input "0x$3" \
        '{jsonrpc: "2.0", id: 1, method: "eth_call", params: [{$to, $input}, "latest"]}')
    curl -fsS --json "$request" "$1" | jq -r '.result[2:] // .error.message'
}

precompile_returns() { # URL, description, address, input, output
    equal "$2" "$(call_precompile "$1" "$3" "$4")" "$5"
}

check_bls12_381() { # URL
    # The generator of G1 and its negation. A coordinate has 64 bytes.
    local x=17f1d3a73197d7942695638c4fa9ac0fc3688c4f9774b905a14e3a3f171bac586c55e83ff97a1aeffb3af00adb22c6bb g1 negated
    g1=$(printf '%128s' "$x" 08b3f481e3aaa0f1a09e30ed741d8ae4fcf5e095d5d00af600db18cb2c04b3edd03cc744a2888ae40caa232946c5e7e1 | tr ' ' 0)
    negated=$(printf '%128s' "$x" 114d1d6855d545a8aa7d76c8cf2e21f267816aef1db507c96655b9d5caac42364e6f38ba0ecb751bad54dcd6b939c2ca | tr ' ' 0)
    local order=73eda753299d7d483339d80809a1d80553bda402fffe5bfeffffffff00000001 g2
    precompile_returns "$1" "a BLS product" 0x0c "$g1${order%1}0" "$negated"
    g2=$(call_precompile "$1" 0x11 "$(words 0 1 0 2)")
    precompile_returns "$1" "BLS pairings that cancel" 0x0f "$g1$g2$negated$g2" "$(words 1)"
    precompile_returns "$1" "a single BLS pairing" 0x0f "$g1$g2" "$(words 0)"

    # KZG: the polynomial 1 has the compressed generator as its commitment, and infinity as every proof.
    local commitment=9${x#1} proof hash=01cf478a431837728dcec3461f4f53b8749cdc4e03496dcaed459dea82b82eb8
    proof=c$(printf %095d 0)
    precompile_returns "$1" "a KZG proof" 0x0a "$hash$(words 5 1)$commitment$proof" "$(words 1000)$order"
    precompile_returns "$1" "a wrong KZG proof" 0x0a "$hash$(words 5 2)$commitment$proof" "precompile failed"
}

check_precompiles() { # URL
    check_bls12_381 "$1"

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

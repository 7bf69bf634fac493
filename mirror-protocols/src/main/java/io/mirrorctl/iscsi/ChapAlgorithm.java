package io.mirrorctl.iscsi;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.Arrays;
import java.util.Collection;
import java.util.Optional;

/** Hash functions of CHAP, weakest first. */
enum ChapAlgorithm {
  MD5(5, "MD5"),
  SHA_1(6, "SHA-1"),
  SHA_256(7, "SHA-256"),
  SHA3_256(8, "SHA3-256");

  private final int number;
  private final String name;

  ChapAlgorithm(int number, String name) {
    this.number = number;
    this.name = name;
  }

  /** As in CHAP_A. */
  String number() {
    return Integer.toString(number);
  }

  /** The strongest of those that an initiator knows. */
  static Optional<ChapAlgorithm> strongest(Collection<String> numbers) {
    return Arrays.stream(values())
        .filter(one -> numbers.contains(one.number()))
        .reduce((_, stronger) -> stronger);
  }

  /** What proves that somebody knows the secret. */
  byte[] response(int identifier, String secret, byte[] challenge) {
    try {
      MessageDigest digest = MessageDigest.getInstance(name);
      digest.update((byte) identifier);
      digest.update(secret.getBytes(UTF_8));
      return digest.digest(challenge);
    } catch (NoSuchAlgorithmException e) {
      throw new IllegalStateException("this JVM has no " + name, e);
    }
  }
}

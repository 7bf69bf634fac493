package io.mirrorctl.node.targets;

import static java.util.Objects.requireNonNull;

import java.util.random.RandomGenerator;

/** CHAP credentials that a node has generated. {@link #toString} omits the secret. */
public record GeneratedSecret(String user, String secret) {
  /** An initiator's own name would need quoting in URLs and in QEMU's options. */
  private static final String USER = "mirrorctl";

  /** The longest secret that Windows accepts. It has 95 random bits. */
  private static final int LENGTH = 16;

  private static final String LETTERS = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
  private static final String ALPHANUMERIC = LETTERS + "0123456789";

  public GeneratedSecret {
    requireNonNull(user, "a CHAP user is missing");
    requireNonNull(secret, "a CHAP secret is missing");
  }

  static GeneratedSecret generate(RandomGenerator random) {
    var secret = new StringBuilder();
    while (secret.length() < LENGTH) {
      // Some initiators would decode a secret that begins with 0x or 0b.
      String characters = secret.isEmpty() ? LETTERS : ALPHANUMERIC;
      secret.append(characters.charAt(random.nextInt(characters.length())));
    }
    return new GeneratedSecret(USER, secret.toString());
  }

  /** Returns the lines that explain how to configure an initiator. They contain the secret. */
  String settings() {
    return """
    CHAP user:   %1$s
    CHAP secret: %2$s
    On Linux, add these lines to /etc/iscsi/iscsid.conf before you run discovery:
      node.session.auth.authmethod = CHAP
      node.session.auth.username = %1$s
      node.session.auth.password = %2$s\
    """
        .formatted(user, secret);
  }

  @Override
  public String toString() {
    return user;
  }
}

package io.mirrorctl.iscsi;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.base.Suppliers;
import com.google.common.hash.HashCode;
import com.google.common.hash.Hashing;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HexFormat;
import java.util.Optional;
import java.util.function.Supplier;

/** The CHAP credentials with which the initiators of the tests log in to nodes. */
public final class TestChap {
  /** The user, which equals that of generated credentials. */
  public static final String USER = "mirrorctl";

  public static final String SECRET = "SecretOfTheTests";

  /** The option of {@code target allow} that accompanies {@link #secretOption}. */
  public static final String USER_OPTION = "--chap-user=" + USER;

  private static final Supplier<Path> FILE = Suppliers.memoize(TestChap::writeSecret);

  /** One exchange of a login. */
  public interface Step {
    /** Sends a request, and returns the keys of the response, or empty if it is a refusal. */
    Optional<String> exchange(int flags, String keys) throws IOException;
  }

  private TestChap() {}

  /** Returns a private file with the secret, which exists until this process exits. */
  public static Path secretFile() {
    return FILE.get();
  }

  /** Returns the option of {@code target allow} that names {@link #secretFile}. */
  public static String secretOption() {
    return "--chap-secret-file=" + secretFile();
  }

  /** Returns the URL of LUN 0 for programs that use libiscsi. */
  public static String url(Object portal, String target) {
    return portalUrl(portal) + "/" + target + "/0";
  }

  /** Returns the URL of a portal for programs that use libiscsi. */
  public static String portalUrl(Object portal) {
    return "iscsi://%s%%%s@%s".formatted(USER, SECRET, portal);
  }

  /**
   * Performs the security stage of a login, with CHAP if the target demands it.
   *
   * @return whether the operational stage has begun
   */
  public static boolean authenticate(String initiator, String target, String secret, Step step)
      throws IOException {
    Optional<String> method =
        step.exchange(
            0,
            "InitiatorName=%s\0TargetName=%s\0SessionType=Normal\0AuthMethod=CHAP,None\0"
                .formatted(initiator, target));
    if (method.isEmpty() || value(method.get(), "AuthMethod").equals("None")) {
      return method.isPresent() && step.exchange(0x81, "").isPresent();
    }
    Optional<String> challenge = step.exchange(0, "CHAP_A=7\0");
    if (challenge.isEmpty()) {
      return false;
    }
    HashCode response =
        Hashing.sha256()
            .newHasher()
            .putByte((byte) Integer.parseInt(value(challenge.get(), "CHAP_I")))
            .putString(secret, UTF_8)
            .putBytes(HexFormat.of().parseHex(value(challenge.get(), "CHAP_C").substring(2)))
            .hash();
    return step.exchange(0x81, "CHAP_N=%s\0CHAP_R=0x%s\0".formatted(USER, response)).isPresent();
  }

  private static String value(String keys, String key) {
    return keys.split(key + "=", 2)[1].split("\0", 2)[0];
  }

  private static Path writeSecret() {
    try {
      Path file = Files.createTempFile("chap", ".secret");
      file.toFile().deleteOnExit();
      return Files.writeString(file, SECRET);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }
}

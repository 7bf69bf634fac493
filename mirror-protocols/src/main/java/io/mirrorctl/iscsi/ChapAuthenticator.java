package io.mirrorctl.iscsi;

import static io.mirrorctl.iscsi.LoginStateMachine.LoginStatus.AUTHENTICATION_FAILED;
import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.iscsi.IscsiTargetLookup.Chap;
import io.mirrorctl.iscsi.IscsiTargetLookup.Credentials;
import io.mirrorctl.iscsi.LoginStateMachine.LoginRefusal;
import io.mirrorctl.iscsi.TextKeyValueCodec.TextOutput;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.Arrays;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.random.RandomGenerator;
import org.jspecify.annotations.Nullable;

/**
 * The security stage of one iSCSI login. The initiator authenticates with CHAP, and the target
 * authenticates itself if the initiator requests mutual authentication.
 *
 * <p>An initiator that fails to authenticate is not given the reason.
 */
final class ChapAuthenticator {
  private static final int CHALLENGE_BYTES = 32;
  private static final int MAX_CHALLENGE_BYTES = 1024;

  private final List<Chap> credentials;
  private final boolean required;
  private final RandomGenerator random;

  private State state = State.OPEN;
  private ChapAlgorithm algorithm = ChapAlgorithm.MD5;
  private int identifier;
  private byte[] challenge = {};

  private enum State {
    OPEN,
    CHAP,
    CHALLENGED,
    DONE
  }

  /**
   * Starts the security stage.
   *
   * @param credentials the accepted credentials; the initiator must prove that it knows one of them
   * @param required whether the initiator must authenticate even if it offers to log in without
   *     authentication
   */
  ChapAuthenticator(List<Chap> credentials, boolean required, RandomGenerator random) {
    this.credentials = credentials;
    this.required = required;
    this.random = random;
  }

  /**
   * Returns whether the initiator may continue past the security stage.
   *
   * @throws LoginRefusal if authentication is required and the initiator tries to continue without
   *     starting it
   */
  boolean mayProceed() throws LoginRefusal {
    if (state == State.OPEN && required) {
      throw authenticationFailure(
          "the target requires CHAP, but the initiator skipped authentication");
    }
    return state == State.DONE || state == State.OPEN;
  }

  /**
   * Processes the authentication keys of a login request. This method removes those keys from
   * {@code keys} and writes the responses to {@code out}.
   */
  void processKeys(Map<String, String> keys, TextOutput out) throws LoginRefusal {
    String methods = keys.remove("AuthMethod");
    if (methods != null) {
      chooseMethod(TextKeyValueCodec.parseList(methods), out);
    }
    String algorithms = keys.remove("CHAP_A");
    if (algorithms != null) {
      sendChallenge(TextKeyValueCodec.parseList(algorithms), out);
    }
    String name = keys.remove("CHAP_N");
    String response = keys.remove("CHAP_R");
    String theirIdentifier = keys.remove("CHAP_I");
    String theirChallenge = keys.remove("CHAP_C");
    if (name != null || response != null) {
      Chap matched = verifyResponse(name, response);
      if (theirIdentifier != null || theirChallenge != null) {
        authenticateTarget(matched, theirIdentifier, theirChallenge, out);
      }
      state = State.DONE;
    } else if (theirIdentifier != null || theirChallenge != null) {
      throw authenticationFailure("the initiator sent a challenge before its response");
    }
  }

  private void chooseMethod(List<String> methods, TextOutput out) throws LoginRefusal {
    expect(State.OPEN);
    if (!required && methods.contains("None")) {
      out.put("AuthMethod", "None");
      state = State.DONE;
    } else if (!credentials.isEmpty() && methods.contains("CHAP")) {
      out.put("AuthMethod", "CHAP");
      state = State.CHAP;
    } else {
      throw authenticationFailure(
          required
              ? "the target requires CHAP, but the initiator does not offer it"
              : "the initiator insists on authentication, but the target has no secret for it");
    }
  }

  private void sendChallenge(List<String> algorithms, TextOutput out) throws LoginRefusal {
    expect(State.CHAP);
    algorithm =
        ChapAlgorithm.strongest(algorithms)
            .orElseThrow(() ->
                authenticationFailure(
                    "the initiator and the target have no CHAP algorithm in common"));
    identifier = random.nextInt(256);
    challenge = new byte[CHALLENGE_BYTES];
    random.nextBytes(challenge);
    out.put("CHAP_A", algorithm.number());
    out.put("CHAP_I", Integer.toString(identifier));
    out.put("CHAP_C", TextKeyValueCodec.hex(challenge));
    state = State.CHALLENGED;
  }

  /**
   * Verifies the initiator's CHAP response, and returns the credentials that match the response.
   */
  private Chap verifyResponse(@Nullable String name, @Nullable String response)
      throws LoginRefusal {
    expect(State.CHALLENGED);
    byte[] user = (name == null ? "" : name).getBytes(UTF_8);
    byte[] responseBytes =
        Optional.ofNullable(response)
            .flatMap(TextKeyValueCodec::parseBytes)
            .orElseGet(() -> new byte[0]);
    Chap matched = null;
    // Compare all entries and both fields, so that timing does not reveal which one was wrong.
    for (Chap one : credentials) {
      Credentials expected = one.initiator();
      boolean sameUser = MessageDigest.isEqual(expected.user().getBytes(UTF_8), user);
      boolean sameSecret =
          MessageDigest.isEqual(
              algorithm.response(identifier, expected.secret(), challenge), responseBytes);
      if (sameUser && sameSecret) {
        matched = one;
      }
    }
    if (matched == null) {
      throw authenticationFailure("wrong CHAP name or secret");
    }
    return matched;
  }

  private void authenticateTarget(
      Chap matched,
      @Nullable String theirIdentifier,
      @Nullable String theirChallenge,
      TextOutput out)
      throws LoginRefusal {
    Credentials ours =
        matched
            .target()
            .orElseThrow(() ->
                authenticationFailure(
                    "the initiator requests mutual CHAP, but the target has no secret for it"));
    OptionalInt number =
        theirIdentifier == null
            ? OptionalInt.empty()
            : TextKeyValueCodec.parseNumber(theirIdentifier, 0, 255);
    byte[] challengeBytes =
        Optional.ofNullable(theirChallenge)
            .flatMap(TextKeyValueCodec::parseBytes)
            .orElseGet(() -> new byte[0]);
    if (number.isEmpty()
        || challengeBytes.length == 0
        || challengeBytes.length > MAX_CHALLENGE_BYTES) {
      throw authenticationFailure("the initiator sent an invalid CHAP challenge");
    }
    if (MessageDigest.isEqual(challengeBytes, challenge)) {
      throw authenticationFailure("the initiator sent back the target's own challenge");
    }
    if (ours.secret().equals(matched.initiator().secret())) {
      throw authenticationFailure(
          "mutual CHAP cannot use one secret for both directions: give the target a"
              + " different secret");
    }
    out.put("CHAP_N", ours.user());
    out.put(
        "CHAP_R",
        TextKeyValueCodec.hex(
            algorithm.response(number.getAsInt(), ours.secret(), challengeBytes)));
  }

  private void expect(State expected) throws LoginRefusal {
    if (state != expected) {
      throw authenticationFailure("the initiator sent the CHAP steps out of order");
    }
  }

  private static LoginRefusal authenticationFailure(String reason) {
    return new LoginRefusal(AUTHENTICATION_FAILED, reason);
  }

  /** The hash functions of CHAP, weakest first. */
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

    /** Returns the number that identifies this algorithm in the CHAP_A login key. */
    String number() {
      return Integer.toString(number);
    }

    /** Returns the strongest of the algorithms that an initiator offers. */
    static Optional<ChapAlgorithm> strongest(Collection<String> numbers) {
      return Arrays.stream(values())
          .filter(one -> numbers.contains(one.number()))
          .reduce((_, stronger) -> stronger);
    }

    /** Computes the CHAP response, which proves knowledge of the secret. */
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
}

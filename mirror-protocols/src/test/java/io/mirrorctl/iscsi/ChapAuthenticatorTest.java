package io.mirrorctl.iscsi;

import static io.mirrorctl.iscsi.LoginTest.OPERATIONAL_TO_FULL;
import static io.mirrorctl.iscsi.LoginTest.SECURITY;
import static io.mirrorctl.iscsi.LoginTest.SECURITY_TO_OPERATIONAL;
import static io.mirrorctl.iscsi.LoginTest.names;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.ObjectArrays;
import com.google.common.io.BaseEncoding;
import io.mirrorctl.iscsi.ChapAuthenticator.ChapAlgorithm;
import io.mirrorctl.iscsi.IscsiTargetLookup.Chap;
import io.mirrorctl.iscsi.IscsiTargetLookup.Credentials;
import io.mirrorctl.iscsi.LoginStateMachine.LoginStatus;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

class ChapAuthenticatorTest {
  private static final Credentials HOST = new Credentials("host", "secret-of-host");
  private static final Credentials DISKS = new Credentials("disks", "secret-of-disks");

  private LoginDialog dialog = dialog(new Chap(HOST, Optional.of(DISKS)));

  private static LoginDialog dialog(Chap chap) {
    return new LoginDialog(TestTargets.offering(Optional.of(chap)));
  }

  /** Runs the login up to the challenge. */
  private Map<String, String> challenge(String algorithms) {
    dialog.send(SECURITY_TO_OPERATIONAL, names("AuthMethod=None,CHAP"));
    assertThat(dialog.last().flags()).isEqualTo(SECURITY);
    assertThat(dialog.keysExcept("TargetPortalGroupTag")).isEqualTo(Map.of("AuthMethod", "CHAP"));
    return dialog.send(SECURITY, "CHAP_A=" + algorithms).keys();
  }

  private static byte[] response(Map<String, String> challenge, String secret) {
    return ChapAlgorithm.strongest(List.of(challenge.get("CHAP_A")))
        .orElseThrow()
        .response(
            Integer.parseInt(challenge.get("CHAP_I")),
            secret,
            TextKeyValueCodec.parseBytes(challenge.get("CHAP_C")).orElseThrow());
  }

  /** The expected values were computed with Python's hashlib. */
  @ParameterizedTest
  @CsvSource({
    "5, b45fbdefcf6034d9cfb0529ba46389fe",
    "6, 77a947eca27b9228b1cfb0e77587206f8bebc879",
    "7, 9c05bade1daf800117abe8c278459bdd0992d0c64aca0d1e698e16e1bce70af8",
    "8, 7169f102636fcf2104b7e0d2babc7a765e51ab71a00eefddd60e3eae302115e3"
  })
  void responsesAreTheHashOfIdentifierSecretAndChallenge(String number, String expected) {
    byte[] challenge = BaseEncoding.base16().decode("000102030405060708090A0B0C0D0E0F");

    byte[] response =
        ChapAlgorithm.strongest(List.of(number))
            .orElseThrow()
            .response(0xa7, "sécret-of-host", challenge);

    assertThat(BaseEncoding.base16().lowerCase().encode(response)).isEqualTo(expected);
  }

  @ParameterizedTest
  @CsvSource({"'5', 5", "'5,6', 6", "'7,5,6', 7", "'5,6,7,8', 8", "'3,5,99', 5"})
  void theStrongestAlgorithmIsChosen(String offered, String chosen) {
    Map<String, String> challenge = challenge(offered);

    assertThat(challenge).containsOnlyKeys("CHAP_A", "CHAP_I", "CHAP_C");
    assertThat(challenge).containsEntry("CHAP_A", chosen);
    assertThat(challenge.get("CHAP_C")).matches("0x[0-9a-f]{64}");

    dialog.send(
        SECURITY_TO_OPERATIONAL,
        "CHAP_N=host",
        "CHAP_R=" + TextKeyValueCodec.hex(response(challenge, HOST.secret())));
    assertThat(dialog.keys()).isEmpty();
    assertThat(dialog.last().flags()).isEqualTo(SECURITY_TO_OPERATIONAL);
    assertThat(dialog.send(OPERATIONAL_TO_FULL).agreed()).isNotNull();
  }

  @Test
  void binaryValuesMayBeInBase64() {
    byte[] response = response(challenge("7"), HOST.secret());

    dialog.send(
        SECURITY_TO_OPERATIONAL,
        "CHAP_N=host",
        "CHAP_R=0b" + Base64.getEncoder().encodeToString(response));

    assertThat(dialog.last().isRefused()).isFalse();
  }

  @Test
  void theTargetAuthenticatesItselfOnRequest() {
    Map<String, String> challenge = challenge("7");
    dialog.send(
        SECURITY_TO_OPERATIONAL,
        "CHAP_N=host",
        "CHAP_R=" + TextKeyValueCodec.hex(response(challenge, HOST.secret())),
        "CHAP_I=0x11",
        "CHAP_C=0b" + Base64.getEncoder().encodeToString(new byte[16]));

    Map<String, String> asked =
        Map.of("CHAP_A", "7", "CHAP_I", "17", "CHAP_C", TextKeyValueCodec.hex(new byte[16]));
    assertThat(dialog.keys())
        .isEqualTo(
            Map.of(
                "CHAP_N",
                "disks",
                "CHAP_R",
                TextKeyValueCodec.hex(response(asked, DISKS.secret()))));
    assertThat(dialog.last().flags()).isEqualTo(SECURITY_TO_OPERATIONAL);
  }

  @Test
  void challengesDiffer() {
    List<String> challenges =
        IntStream.range(0, 20)
            .mapToObj(seed -> {
              dialog =
                  new LoginDialog(
                      TestTargets.offering(Optional.of(new Chap(HOST, Optional.empty()))), seed);
              return challenge("7").get("CHAP_C");
            })
            .toList();

    assertThat(challenges).doesNotHaveDuplicates();
  }

  /** A wrong user, a wrong secret, both, and missing credentials must be indistinguishable. */
  @Test
  void failuresAreIndistinguishable() {
    byte[] right = response(challenge("5"), HOST.secret());
    String wrong = TextKeyValueCodec.hex(response(newChallenge(), "secret-of-root"));

    List<String[]> attempts =
        List.of(
            new String[] {"CHAP_N=root", "CHAP_R=" + TextKeyValueCodec.hex(right)},
            new String[] {"CHAP_N=host", "CHAP_R=" + wrong},
            new String[] {"CHAP_N=root", "CHAP_R=" + wrong},
            new String[] {"CHAP_N=host", "CHAP_R=0x"},
            new String[] {"CHAP_N=host"},
            new String[] {"CHAP_R=" + TextKeyValueCodec.hex(right)});
    for (String[] attempt : attempts) {
      dialog = dialog(new Chap(HOST, Optional.of(DISKS)));
      challenge("5");
      dialog.send(SECURITY_TO_OPERATIONAL, attempt);

      assertFailed("wrong CHAP name or secret");
    }
  }

  private Map<String, String> newChallenge() {
    dialog = dialog(new Chap(HOST, Optional.of(DISKS)));
    return challenge("5");
  }

  @Test
  void aChallengeIsUsedOnce() {
    Map<String, String> challenge = challenge("7");
    String[] right = {
      "CHAP_N=host", "CHAP_R=" + TextKeyValueCodec.hex(response(challenge, HOST.secret()))
    };
    dialog.send(SECURITY, right);
    assertThat(dialog.last().isRefused()).isFalse();

    dialog.send(SECURITY, right);
    assertThat(dialog.last().isRefused()).isTrue();
  }

  @Test
  void aReflectedChallengeIsRejected() {
    Map<String, String> challenge = challenge("7");

    dialog.send(
        SECURITY_TO_OPERATIONAL,
        "CHAP_N=host",
        "CHAP_R=" + TextKeyValueCodec.hex(response(challenge, HOST.secret())),
        "CHAP_I=" + challenge.get("CHAP_I"),
        "CHAP_C=" + challenge.get("CHAP_C"));

    assertFailed("the target's own challenge");
  }

  @Test
  void theSameSecretForBothDirectionsIsRejected() {
    dialog = dialog(new Chap(HOST, Optional.of(new Credentials("disks", HOST.secret()))));
    respondAndChallenge("CHAP_I=1", "CHAP_C=0x0102");

    assertFailed("one secret for both directions");
  }

  @Test
  void aTargetWithoutASecretCannotAuthenticateItself() {
    dialog = dialog(new Chap(HOST, Optional.empty()));
    respondAndChallenge("CHAP_I=1", "CHAP_C=0x0102");

    assertFailed("the target has no secret");
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "CHAP_I=1",
        "CHAP_C=0x01",
        "CHAP_I=256 CHAP_C=0x01",
        "CHAP_I=1 CHAP_C=0x",
        "CHAP_I=1 CHAP_C=zz"
      })
  void anInvalidRequestFails(String question) {
    respondAndChallenge(question.split(" ", -1));

    assertFailed("an invalid CHAP challenge");
  }

  private void respondAndChallenge(String... question) {
    byte[] response = response(challenge("7"), HOST.secret());
    dialog.send(
        SECURITY_TO_OPERATIONAL,
        ObjectArrays.concat(
            new String[] {"CHAP_N=host", "CHAP_R=" + TextKeyValueCodec.hex(response)},
            question,
            String.class));
  }

  @Test
  void stepsMustBeInOrder() {
    dialog.send(SECURITY, names("CHAP_A=5"));
    assertFailed("out of order");

    dialog = dialog(new Chap(HOST, Optional.of(DISKS)));
    dialog.send(SECURITY, names("AuthMethod=CHAP"));
    dialog.send(SECURITY_TO_OPERATIONAL, "CHAP_N=host", "CHAP_R=0x00");
    assertFailed("out of order");
  }

  @Test
  void anUnfinishedAuthenticationStaysInTheSecurityStage() {
    challenge("5");
    dialog.send(SECURITY_TO_OPERATIONAL);

    assertThat(dialog.last().isRefused()).isFalse();
    assertThat(dialog.last().flags()).isEqualTo(SECURITY);
  }

  @Test
  void aLoginWithoutACommonAlgorithmOrMethodFails() {
    dialog.send(SECURITY, names("AuthMethod=CHAP")).send(SECURITY, "CHAP_A=3");
    assertFailed("no CHAP algorithm");

    dialog = dialog(new Chap(HOST, Optional.of(DISKS)));
    dialog.send(SECURITY, names("AuthMethod=KRB5,None"));
    assertFailed("the target requires CHAP");
  }

  @Test
  void anInitiatorThatOffersOnlyChapNeedsASecret() {
    dialog = new LoginDialog(TestTargets.offering(Optional.empty()));
    dialog.send(SECURITY, names("AuthMethod=CHAP"));

    assertFailed("no secret for it");
  }

  @Test
  void discoveryAuthenticatesAnInitiatorThatRequestsIt() {
    String[] first = {
      "InitiatorName=" + TestTargets.HOST, "SessionType=Discovery", "AuthMethod=CHAP"
    };
    Map<String, String> challenge = dialog.send(SECURITY, first).send(SECURITY, "CHAP_A=8").keys();
    dialog.send(
        0x83, "CHAP_N=host", "CHAP_R=" + TextKeyValueCodec.hex(response(challenge, HOST.secret())));

    assertThat(dialog.agreed().isDiscovery()).isTrue();

    dialog = dialog(new Chap(HOST, Optional.empty()));
    first[2] = "AuthMethod=CHAP,None";
    assertThat(dialog.send(0x83, first).agreed().isDiscovery()).isTrue();
    assertThat(dialog.keys()).isEqualTo(Map.of("AuthMethod", "None"));
  }

  private void assertFailed(String reason) {
    assertThat(dialog.last().status()).isEqualTo(LoginStatus.AUTHENTICATION_FAILED);
    assertThat(dialog.last().reason()).contains(reason);
    assertThat(dialog.last().text().hasRemaining()).isFalse();
  }
}

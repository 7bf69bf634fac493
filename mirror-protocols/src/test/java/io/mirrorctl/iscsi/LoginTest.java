package io.mirrorctl.iscsi;

import static io.mirrorctl.iscsi.TestTargets.DISKS;
import static io.mirrorctl.iscsi.TestTargets.HOST;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.iscsi.IscsiTargetLookup.Chap;
import io.mirrorctl.iscsi.IscsiTargetLookup.Credentials;
import io.mirrorctl.iscsi.LoginStateMachine.LoginRequest;
import io.mirrorctl.iscsi.LoginStateMachine.LoginResponse;
import io.mirrorctl.iscsi.LoginStateMachine.LoginStatus;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Tests login stages, names, and text that spans several requests. */
class LoginTest {
  static final int SECURITY = 0x00;
  static final int SECURITY_TO_OPERATIONAL = 0x81;
  static final int OPERATIONAL = 0x04;
  static final int OPERATIONAL_TO_FULL = 0x87;
  static final int CONTINUE = 0x40;

  private final LoginDialog dialog = new LoginDialog(TestTargets.offering(Optional.empty()));

  /** Returns the names that a first request contains, followed by further keys. */
  static String[] names(String... more) {
    return Stream.concat(
            Stream.of("InitiatorName=" + HOST, "TargetName=" + DISKS), Arrays.stream(more))
        .toArray(String[]::new);
  }

  @Test
  void aLoginOfOneRequestAgreesOnTheDefaults() {
    LoginParameters agreed = dialog.send(OPERATIONAL_TO_FULL, names()).agreed();

    assertThat(dialog.last().flags()).isEqualTo(OPERATIONAL_TO_FULL);
    assertThat(dialog.keys())
        .isEqualTo(Map.of("TargetPortalGroupTag", "7", "MaxRecvDataSegmentLength", "262144"));
    assertThat(agreed)
        .isEqualTo(
            new LoginParameters(
                new InitiatorPort(HOST, LoginDialog.ISID),
                LoginDialog.CID,
                Optional.of(DISKS),
                7,
                false,
                false,
                8192,
                262_144,
                262_144,
                65_536,
                true,
                true,
                2));
  }

  @Test
  void aLoginGoesThroughBothStages() {
    dialog.send(SECURITY_TO_OPERATIONAL, names("AuthMethod=CHAP,None", "InitiatorAlias=Host 1"));

    assertThat(dialog.last().flags()).isEqualTo(SECURITY_TO_OPERATIONAL);
    assertThat(dialog.keys()).isEqualTo(Map.of("TargetPortalGroupTag", "7", "AuthMethod", "None"));

    // The names are repeated, as libiscsi does.
    dialog.send(OPERATIONAL, names("HeaderDigest=CRC32C,None"));

    assertThat(dialog.last().flags()).isEqualTo(OPERATIONAL);
    assertThat(dialog.last().parameters()).isEmpty();
    assertThat(dialog.keys())
        .isEqualTo(Map.of("HeaderDigest", "CRC32C", "MaxRecvDataSegmentLength", "262144"));

    dialog.send(OPERATIONAL_TO_FULL);

    assertThat(dialog.keys()).isEmpty();
    assertThat(dialog.agreed().headerDigest()).isTrue();
    assertThat(dialog.agreed().segmentToTarget()).isEqualTo(262_144);
  }

  @Test
  void theOperationalStageMayBeSkipped() {
    LoginParameters agreed = dialog.send(0x83, names("AuthMethod=None")).agreed();

    assertThat(dialog.last().flags()).isEqualTo(0x83);
    assertThat(agreed.segmentToTarget()).isEqualTo(8192);
  }

  @Test
  void keysSentTooEarlyMayBeRepeated() {
    dialog.send(SECURITY_TO_OPERATIONAL, names("DataDigest=CRC32C", "X-a=1"));
    assertThat(dialog.keys())
        .containsEntry("DataDigest", "Reject")
        .containsEntry("X-a", "NotUnderstood");

    dialog.send(OPERATIONAL_TO_FULL, "DataDigest=CRC32C");
    assertThat(dialog.agreed().dataDigest()).isTrue();
  }

  @Test
  void targetNamesAreCaseInsensitive() {
    dialog.send(
        OPERATIONAL_TO_FULL,
        "InitiatorName=IQN.1993-08.org.Debian:01:Host",
        "TargetName=iqn.2026-01.com.example:DISKS");

    assertThat(dialog.agreed().target()).contains(DISKS);
    assertThat(dialog.agreed().initiator().name()).isEqualTo(HOST);
  }

  @Test
  void textMayEndInTheMiddleOfAKey() {
    String text = String.join("\0", names("HeaderDigest=CRC32C")) + "\0";
    for (int i = 0; i < text.length(); i += 10) {
      boolean ends = i + 10 >= text.length();
      dialog.sendText(
          ends ? OPERATIONAL_TO_FULL : OPERATIONAL | CONTINUE,
          text.substring(i, Math.min(i + 10, text.length())));

      assertThat(dialog.last().flags()).isEqualTo(ends ? OPERATIONAL_TO_FULL : OPERATIONAL);
      assertThat(dialog.last().text().hasRemaining()).isEqualTo(ends);
    }
    assertThat(dialog.agreed().headerDigest()).isTrue();
  }

  @Test
  void anAnswerThatIsTooLongForOneResponseContinuesInTheNext() {
    String[] strange = new String[1500];
    Arrays.setAll(strange, i -> "X%d=".formatted(i));
    dialog.send(OPERATIONAL_TO_FULL, names(strange));

    Map<String, String> answered = new HashMap<>();
    while (dialog.last().flags() == (OPERATIONAL | CONTINUE)) {
      assertThat(dialog.last().text().remaining()).isBetween(8000, 8192);
      answered.putAll(dialog.keys());
      dialog.send(OPERATIONAL_TO_FULL);
    }
    answered.putAll(dialog.keys());

    assertThat(dialog.agreed()).isNotNull();
    assertThat(answered)
        .hasSize(2 + strange.length)
        .containsEntry("X0", "NotUnderstood")
        .containsEntry("X1499", "NotUnderstood");
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          TargetName=iqn.2026-01.com.example:disks                        | 0207 | no InitiatorName
          InitiatorName=iqn.1993-08.org.debian:01:host                    | 0207 | no TargetName
          InitiatorName=host,TargetName=iqn.2026-01.com.example:disks     | 0200 | not a valid iSCSI name
          InitiatorName=iqn.1993-08.org.debian:01:host,TargetName=iqn.2026-01.com.example:others | 0203 | no target of that name
          InitiatorName=iqn.1993-08.org.debian:01:host,TargetName=iqn.2026-01.com.example:away | 0301 | does not serve the target now
          InitiatorName=iqn.1993-08.org.debian:01:other,TargetName=iqn.2026-01.com.example:away | 0202 | no target is offered
          InitiatorName=iqn.1993-08.org.debian:01:other,TargetName=iqn.2026-01.com.example:disks | 0202 | no target is offered
          InitiatorName=iqn.1993-08.org.debian:01:host,SessionType=Spy    | 0209 | no such session type
          InitiatorName                                                   | 0200 | without a key
          =iqn.1993-08.org.debian:01:host                                 | 0200 | without a key
          InitiatorName=a,InitiatorName=a                                 | 0200 | InitiatorName was sent twice
          """)
  void invalidKeysAreRejectedWithAReason(String text, String status, String reason) {
    dialog.send(OPERATIONAL_TO_FULL, text.split(",", -1));

    assertRefused(status, reason);
  }

  @ParameterizedTest
  @CsvSource({
    "0x85, 0200", // a transition to the current stage
    "0x86, 0200", // a transition to an invalid stage
    "0xc7, 0200", // a transition while text continues
    "0x8f, 020B", // a stage after the login
    "0x08, 020B"
  })
  void stagesMustBeInOrder(String flags, String status) {
    dialog.send(Integer.decode(flags), names());

    assertRefused(status, "stage");
  }

  @ParameterizedTest
  @CsvSource({
    "host, TargetName=iqn.2026-01.com.example:disks",
    "host, TargetName=iqn.2026-01.com.example:away",
    "other, TargetName=iqn.2026-01.com.example:disks",
    "host, SessionType=Discovery",
    "other, SessionType=Discovery"
  })
  void duringAnOutageEveryLoginGetsARetryableErrorWithTheReason(String host, String wish) {
    TestTargets targets = TestTargets.offering(Optional.empty());
    targets.outage = Optional.of("ZooKeeper is away");
    var late = new LoginDialog(targets);

    late.send(OPERATIONAL_TO_FULL, "InitiatorName=iqn.1993-08.org.debian:01:" + host, wish);

    assertThat(late.last().status().code()).isEqualTo(0x0301);
    assertThat(late.last().reason()).isEqualTo("ZooKeeper is away");
  }

  @Test
  void aLoginCannotReturnToAnEarlierStage() {
    dialog.send(SECURITY_TO_OPERATIONAL, names());
    dialog.send(SECURITY_TO_OPERATIONAL);

    assertRefused("020B", "unexpected login stage 0");
  }

  @Test
  void aRepeatedKeyIsRejected() {
    dialog.send(OPERATIONAL, names("MaxConnections=1")).send(OPERATIONAL, "MaxConnections=1");

    assertRefused("0200", "MaxConnections was sent twice");
  }

  @Test
  void namesCannotChangeDuringALogin() {
    dialog
        .send(OPERATIONAL, names())
        .send(OPERATIONAL, "InitiatorName=iqn.2001-04.com.example:root");

    assertRefused("0200", "InitiatorName was sent twice");
  }

  @Test
  void headerFieldsCannotChangeDuringALogin() {
    dialog.send(OPERATIONAL, names());
    dialog.answer(
        new LoginRequest(OPERATIONAL, 0, LoginDialog.ISID + 1, 0, LoginDialog.CID, NO_TEXT));

    assertRefused("020B", "the session or connection ID changed");
  }

  private static final ByteBuffer NO_TEXT = ByteBuffer.allocate(0);

  @Test
  void otherVersionsAndFurtherConnectionsAreRefused() {
    dialog.answer(new LoginRequest(OPERATIONAL_TO_FULL, 1, 1, 0, 1, NO_TEXT));
    assertRefused("0205", "version 1");

    dialog.answer(new LoginRequest(OPERATIONAL_TO_FULL, 0, 1, 5, 1, NO_TEXT));
    assertRefused("020A", "no session 5");
  }

  @Test
  void textHasALimit() {
    dialog.sendText(OPERATIONAL | CONTINUE, "X-a=" + "a".repeat(8000));
    dialog.sendText(OPERATIONAL | CONTINUE, "a".repeat(8000));
    assertThat(dialog.last().isRefused()).isFalse();

    dialog.sendText(OPERATIONAL | CONTINUE, "a".repeat(8000));
    assertRefused("0200", "more than 16384 bytes");
  }

  @Test
  void malformedTextIsRefused() {
    dialog.sendText(OPERATIONAL, "InitiatorName=iqn.2001-04.com.example:a\nb\0");
    assertRefused("0200", "control characters");
  }

  /** The name is written to the log and to terminals. */
  @Test
  void anInvalidNameIsReportedTruncatedAndEscaped() {
    dialog.sendText(OPERATIONAL, "InitiatorName=iqn.x\u202e\u2028y" + "z".repeat(4000) + "\0");
    assertRefused("0200", "not a valid iSCSI name");
    assertThat(dialog.initiator()).startsWith("iqn.x??yz").hasSize(223);
  }

  @Test
  void aRequiredSecurityStageCannotBeSkipped() {
    var secret = new Chap(new Credentials("host", "secret-of-host"), Optional.empty());
    var guarded = TestTargets.offering(Optional.of(secret));

    for (int flags : new int[] {OPERATIONAL, OPERATIONAL_TO_FULL, SECURITY_TO_OPERATIONAL, 0x83}) {
      var sneaky = new LoginDialog(guarded).send(flags, names());

      assertThat(sneaky.last().status()).isEqualTo(LoginStatus.AUTHENTICATION_FAILED);
    }
  }

  private void assertRefused(String status, String reason) {
    LoginResponse answer = dialog.last();
    assertThat("%04X".formatted(answer.status().code())).as(answer.reason()).isEqualTo(status);
    assertThat(answer.reason()).contains(reason);
    assertThat(answer.parameters()).isEmpty();
    assertThat(UTF_8.decode(answer.text()).toString()).isEmpty();
  }
}

package io.mirrorctl.iscsi;

import static io.mirrorctl.iscsi.LoginTest.OPERATIONAL;
import static io.mirrorctl.iscsi.LoginTest.OPERATIONAL_TO_FULL;
import static io.mirrorctl.iscsi.LoginTest.names;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.iscsi.LoginStateMachine.LoginStatus;
import java.util.Map;
import java.util.Optional;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class IscsiOperationalParametersTest {
  private final LoginDialog dialog = new LoginDialog(TestTargets.offering(Optional.empty()));

  @Tag("slow")
  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          HeaderDigest             | CRC32C          | CRC32C
          HeaderDigest             | None,CRC32C     | None
          DataDigest               | X-md5,CRC32C    | CRC32C
          DataDigest               | X-md5           | Reject
          MaxConnections           | 8               | 1
          MaxConnections           | 0               | Reject
          InitialR2T               | No              | No
          InitialR2T               | Yes             | Yes
          InitialR2T               | maybe           | Reject
          ImmediateData            | No              | No
          ImmediateData            | Yes             | Yes
          MaxBurstLength           | 16776192        | 16776192
          MaxBurstLength           | 0x10000         | 65536
          MaxBurstLength           | 511             | Reject
          MaxBurstLength           | 16777216        | Reject
          MaxBurstLength           | 99999999999999999999 | Reject
          MaxBurstLength           | -1              | Reject
          FirstBurstLength         | 16776192        | 16384
          FirstBurstLength         | 4096            | 4096
          MaxOutstandingR2T        | 16              | 1
          MaxOutstandingR2T        | 65536           | Reject
          DefaultTime2Wait         | 5               | 5
          DefaultTime2Wait         | 3601            | Reject
          DefaultTime2Retain       | 20              | 0
          DataPDUInOrder           | No              | Yes
          DataSequenceInOrder      | No              | Yes
          ErrorRecoveryLevel       | 2               | 0
          ErrorRecoveryLevel       | 3               | Reject
          TaskReporting            | FastAbort,RFC3720 | RFC3720
          iSCSIProtocolLevel       | 2               | 1
          IFMarker                 | Yes             | No
          OFMarker                 | No              | No
          IFMarkInt                | 2048~8192       | Reject
          OFMarkInt                | 2048~8192       | Reject
          SendTargets              | All             | Reject
          X-com.example.speed      | 11              | NotUnderstood
          X#NodeArchitecture       | vax             | NotUnderstood
          RDMAExtensions           | Yes             | NotUnderstood
          """)
  void offersAreNegotiatedAccordingToTheStandard(String key, String offered, String answer) {
    dialog.send(OPERATIONAL, names("%s=%s".formatted(key, offered)));

    assertThat(dialog.keysExcept("TargetPortalGroupTag", "MaxRecvDataSegmentLength=262144"))
        .isEqualTo(Map.of(key, answer));
  }

  @Test
  void negotiatedValuesTakeEffect() {
    dialog.send(
        OPERATIONAL_TO_FULL,
        names(
            "FirstBurstLength=8192", // This key precedes the key that limits it.
            "MaxBurstLength=4096",
            "HeaderDigest=CRC32C",
            "DataDigest=CRC32C,None",
            "MaxRecvDataSegmentLength=4096",
            "InitialR2T=No",
            "ImmediateData=No",
            "DefaultTime2Wait=0"));

    LoginParameters agreed = dialog.agreed();
    assertThat(dialog.keys()).containsEntry("FirstBurstLength", "4096");
    assertThat(agreed.maxBurst()).isEqualTo(4096);
    assertThat(agreed.firstBurst()).isEqualTo(4096);
    assertThat(agreed.headerDigest()).isTrue();
    assertThat(agreed.dataDigest()).isTrue();
    assertThat(agreed.segmentToInitiator()).isEqualTo(4096);
    assertThat(agreed.segmentToTarget()).isEqualTo(262_144);
    assertThat(agreed.initialR2t()).isFalse();
    assertThat(agreed.immediateData()).isFalse();
    assertThat(agreed.time2Wait()).isZero();
  }

  @Test
  void aWrongDeclarationEndsTheLogin() {
    dialog.send(OPERATIONAL_TO_FULL, names("MaxRecvDataSegmentLength=511"));

    assertThat(dialog.last().status()).isEqualTo(LoginStatus.INITIATOR_ERROR);
  }

  @Test
  void aRejectedKeyChangesNothing() {
    dialog.send(
        OPERATIONAL_TO_FULL,
        names("HeaderDigest=X-md5", "MaxBurstLength=1", "InitialR2T=no", "MaxOutstandingR2T=none"));

    LoginParameters agreed = dialog.agreed();
    assertThat(agreed.headerDigest()).isFalse();
    assertThat(agreed.maxBurst()).isEqualTo(262_144);
    assertThat(agreed.initialR2t()).isTrue();
  }

  @Test
  void unsolicitedAnswersAreIgnored() {
    dialog.send(OPERATIONAL_TO_FULL, names("MaxConnections=Irrelevant", "X-a=NotUnderstood"));

    assertThat(dialog.agreed()).isNotNull();
    assertThat(dialog.keys()).doesNotContainKeys("MaxConnections", "X-a");
  }
}

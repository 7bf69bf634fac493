package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.Initiator.bytes;
import static io.mirrorctl.scsi.Initiator.outcome;
import static org.assertj.core.api.Assertions.assertThat;

import java.util.HexFormat;
import org.junit.jupiter.api.Test;

class ModeSenseSelectCommandsTest {
  private static final String ERRORS = "010ac000000000000000" + "0000";
  private static final String CACHING = "08120400" + "00".repeat(16);
  private static final String CONTROL = "8a0a2210004000000" + "0fa0000";
  private static final String EXCEPTIONS = "1c0a0800" + "00".repeat(8);

  private final ScsiTarget target =
      Initiator.targetOf(new MemoryDisk(1 << 20), Initiator.properties(512));
  private final Initiator initiator = new Initiator(target, 1);
  private final Initiator other = new Initiator(target, 2);

  private String hex(String cdb) {
    return HexFormat.of().formatHex(bytes(initiator.run(cdb)));
  }

  private static byte[] list(String hex) {
    return HexFormat.of().parseHex(hex.replace(" ", ""));
  }

  @Test
  void allPagesTogetherMatchTheIndividualPages() {
    assertThat(hex("1a 08 3f 00 ff 00"))
        .isEqualTo("3b001000" + ERRORS + CACHING + CONTROL + EXCEPTIONS);
    assertThat(hex("1a 08 0a 00 ff 00")).isEqualTo("0f001000" + CONTROL);
    assertThat(hex("1a 00 1c 00 ff 00")).isEqualTo("17001008" + "0000080000000200" + EXCEPTIONS);
    assertThat(hex("5a 18 08 ff 000000 00ff 00")).isEqualTo("001a0010" + "00000000" + CACHING);
    assertThat(hex("5a 10 01 00 000000 00ff 00"))
        .isEqualTo("00220010" + "01000010" + "0000000000000800" + "0000000000000200" + ERRORS);
    assertThat(outcome(initiator.run("1a 08 02 00 ff 00"))).isEqualTo("5/2400");
    assertThat(outcome(initiator.run("1a 08 0a 01 ff 00"))).isEqualTo("5/2400");
  }

  @Test
  void onlyTwoBitsCanBeChanged() {
    assertThat(hex("1a 08 7f 00 ff 00"))
        .isEqualTo(
            "3b001000"
                + ("010a" + "00".repeat(10))
                + ("0812" + "00".repeat(18))
                + ("8a0a04000800" + "00".repeat(6))
                + ("1c0a" + "00".repeat(10)));
    assertThat(outcome(initiator.run("15 10 0000 10 00", list("00000000" + CONTROL))))
        .isEqualTo("GOOD");
    assertThat(
            outcome(
                initiator.run(
                    "15 10 0000 10 00", list("00000000" + CONTROL.replace("00fa", "00fb")))))
        .isEqualTo("5/2600");
  }

  @Test
  void softwareWriteProtectionBlocksAllWritesAndNotifiesOtherInitiators() {
    String protect = CONTROL.replace("8a0a221000", "0a0a221008");
    assertThat(outcome(initiator.run("15 10 0000 10 00", list("00000000" + protect))))
        .isEqualTo("GOOD");
    assertThat(outcome(initiator.run("2a 00 00000000 00 0001 00", new byte[512])))
        .isEqualTo("7/2702");
    assertThat(outcome(other.run("00 00000000 00"))).isEqualTo("6/2a01");
    assertThat(outcome(other.run("00 00000000 00"))).isEqualTo("GOOD");
    assertThat(hex("1a 08 0a 00 ff 00")).startsWith("0f009000").contains("8a0a221008");
    assertThat(hex("1a 08 ca 00 ff 00")).as("saved").contains("8a0a221000");
    assertThat(hex("1a 08 8a 00 ff 00")).as("default").contains("8a0a221000");
  }

  @Test
  void onlySavedValuesSurviveAReset() throws Exception {
    String descriptors = CONTROL.replace("8a0a2210", "0a0a2610");
    String both = descriptors.replace("0a0a261000", "0a0a261008");
    initiator.run("55 11 0000000000 0014 00", list("0000000000000000" + descriptors));
    initiator.run("55 10 0000000000 0014 00", list("0000000000000000" + both));
    assertThat(hex("1a 08 0a 00 ff 00")).contains("8a0a261008");
    assertThat(initiator.run("12 00 80 0000 00").sense().get(0)).isEqualTo((byte) 0x72);

    initiator.nexus().reset(0).orElseThrow().await();
    initiator.run("00 00000000 00");
    assertThat(hex("1a 08 0a 00 ff 00")).contains("8a0a261000");
  }

  @Test
  void anInvalidListChangesNothing() {
    assertThat(outcome(initiator.run("15 00 0000 10 00", list("00000000" + CONTROL))))
        .as("not a page of the standard")
        .isEqualTo("5/2400");
    assertThat(outcome(initiator.run("15 10 0000 0f 00", list("00000000" + CONTROL.substring(2)))))
        .isEqualTo("5/2600");
    assertThat(outcome(initiator.run("15 10 0000 08 00", list("00000000 0a0a2610"))))
        .isEqualTo("5/1a00");
    assertThat(outcome(initiator.run("15 10 0000 03 00", list("000000")))).isEqualTo("5/1a00");
    assertThat(outcome(initiator.run("15 10 0000 0c 00", list("00000008 0000080000001000"))))
        .as("other blocks")
        .isEqualTo("5/2600");
    assertThat(outcome(initiator.run("15 10 0000 0c 00", list("00000008 0000080000000200"))))
        .isEqualTo("GOOD");
    assertThat(outcome(initiator.run("15 10 0000 00 00"))).isEqualTo("GOOD");
    assertThat(outcome(other.run("00 00000000 00"))).isEqualTo("GOOD");
  }
}

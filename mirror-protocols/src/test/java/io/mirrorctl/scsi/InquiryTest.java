package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.Initiator.bytes;
import static io.mirrorctl.scsi.Initiator.outcome;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.env.Env;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.UUID;
import org.junit.jupiter.api.Test;

class InquiryTest {
  private static final long UNIT = 0x3123456789abcdefL;

  private final ScsiTarget target = new ScsiTarget("iqn.2026-01.test:disks");
  private final Initiator initiator = initiator(properties(true, false));

  private static LogicalUnitProperties properties(boolean thin, boolean removable) {
    return new LogicalUnitProperties(new UUID(1, 2), "data", 512, 4096, thin, removable, false);
  }

  private Initiator initiator(LogicalUnitProperties properties) {
    target.map(
        0,
        new LogicalUnit(
            new MemoryDisk(1 << 20), properties, Initiator.newState(UNIT), Env.system()));
    return new Initiator(target, 1);
  }

  @Test
  void inquiryNamesTheProductAndTheStandards() {
    byte[] data = bytes(initiator.run("12 00 00 00ff 00"));
    assertThat(HexFormat.of().formatHex(data))
        .isEqualTo(
            "00000612" // an SPC-4 disk
                + "3d081002"
                + "4d4952524f524354" // MIRRORCT
                + "4d6972726f726564206469736b202020" // Mirrored disk
                + "31202020"
                + "00".repeat(22)
                + "00a0" // SAM-5
                + "0960" // iSCSI
                + "0460" // SPC-4
                + "04c0"); // SBC-3
    assertThat(bytes(initiator.run("12 00 00 0005 00"))).hasSize(5);
    assertThat(bytes(initiator.run("12 00 00 0200 00"))).isEqualTo(data);
    assertThat(outcome(initiator.run("12 00 80 00ff 00"))).isEqualTo("5/2400");
  }

  @Test
  void aRemovableMediumIsReported() {
    assertThat(bytes(initiator(properties(true, true)).run("12 00 00 00ff 00"))[1])
        .isEqualTo((byte) 0x80);
  }

  @Test
  void anUnmappedLunIsReportedAsSuch() {
    byte[] data = bytes(initiator.run(9, "12 00 00 00ff 00", new byte[0]));
    assertThat(data[0]).isEqualTo((byte) 0x7f);
    assertThat(outcome(initiator.run(9, "00 00000000 00", new byte[0]))).isEqualTo("5/2500");
  }

  @Test
  void eachListedPageExistsAndHasItsStatedLength() {
    byte[] pages = bytes(initiator.run("12 01 00 00ff 00"));
    List<String> found = new ArrayList<>();
    for (int i = 4; i < pages.length; i++) {
      String code = "%02x".formatted(pages[i]);
      byte[] page = bytes(initiator.run("12 01 " + code + " ffff 00"));
      assertThat(page[1]).isEqualTo(pages[i]);
      assertThat(page.length).isEqualTo(4 + (page[2] << 8) + Byte.toUnsignedInt(page[3]));
      found.add(code);
    }
    assertThat(found).containsExactly("00", "80", "83", "86", "87", "88", "8f", "b0", "b1", "b2");
    assertThat(outcome(initiator.run("12 01 b3 00ff 00"))).isEqualTo("5/2400");
  }

  @Test
  void theUnitIsNamedFirstThenThePathAndTheTarget() {
    assertThat(page("83"))
        .isEqualTo(
            "01030008" // NAA
                + "3123456789abcdef"
                + "03080018" // SCSI name
                + text("naa.3123456789abcdef", 24)
                + "51940004" // relative port
                + "00000001"
                + "51950004" // port group
                + "00000001"
                + "53980020" // name of the port
                + text("iqn.2026-01.test:disks,t,0x0001", 32)
                + "53a80018" // name of the target
                + text("iqn.2026-01.test:disks", 24));
    assertThat(page("80")).isEqualTo(text("3123456789abcdef", 16));
  }

  private String page(String code) {
    return HexFormat.of()
        .formatHex(bytes(initiator.run("12 01 " + code + " ffff 00")))
        .substring(8);
  }

  private static String text(String text, int padded) {
    String hex = HexFormat.of().formatHex(text.getBytes(UTF_8));
    return hex + "00".repeat(padded - text.length());
  }

  @Test
  void limitsDependOnTheUnitProperties() {
    assertThat(page("b0"))
        .isEqualTo(
            "00ff" // WRITE SAME may omit the block count; COMPARE AND WRITE
                + "0008" // physical block
                + "00008000" // 16 MiB
                + "0000000000000000"
                + "00100000" // UNMAP
                + "00000400"
                + "00000008"
                + "80000000"
                + "0000000000008000" // WRITE SAME
                + "00".repeat(20));
    assertThat(page("b2")).isEqualTo("00e40200");

    Initiator thick = initiator(properties(false, false));
    assertThat(bytes(thick.run("12 01 b0 ffff 00"))).hasSize(64).endsWith(new byte[20]);
    assertThat(bytes(thick.run("12 01 b2 ffff 00"))).endsWith(new byte[4]);
  }

  @Test
  void theDiskIsReportedAsNonRotatingAndReadableAfterAnErase() {
    assertThat(page("b1")).isEqualTo("00010050" + "00".repeat(56));
  }

  @Test
  void thirdPartyCopiesAreDescribed() {
    assertThat(page("8f"))
        .isEqualTo(
            "00010008" // commands
                + "0783010084020003"
                + "0004001c" // lists
                + "00000000"
                + "00100010"
                + "00000400"
                + "00".repeat(16)
                + "00080004" // descriptors
                + "0202e400"
                + "000c0004" // no identifiers of units
                + "00000000"
                + "80010020" // concurrent copies
                + "00000010"
                + "00000010"
                + "01fffe00"
                + "09"
                + "00".repeat(19));
  }

  @Test
  void requestSenseReportsTheStateAndKeepsAttentionsPending() {
    ScsiTarget other = new ScsiTarget("iqn.2026-01.test:other");
    target.units().forEach(other::map);
    Initiator late = new Initiator(other, 2);
    target.map(1, target.units().get(0));
    assertThat(bytes(initiator.run("03 00 0000 ff 00"))[2]).isZero();
    assertThat(outcome(initiator.run("00 00000000 00"))).isEqualTo("6/3f0e");
    assertThat(outcome(late.run("00 00000000 00"))).isEqualTo("GOOD");
  }
}

package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.node.targets.IscsiTargetMultipathMode;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HexFormat;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests that two nodes report byte-identical port group data for one LUN. */
@Tag("slow")
class MultiHeadPortGroupsIT {
  private static final String REPORT = "a3 0a 00000000 000000ff 00 00";
  private static final String REPORT_EXTENDED = "a3 2a 00000000 000000ff 00 00";
  private static final String SET = "a4 0a 00000000 00000008 00 00";
  private static final int NO_GROUP = 9;

  /**
   * The response in both formats when the first group is unavailable and the second is optimized.
   */
  private static final String FIRST_UNAVAILABLE =
      "0  00000018GROUPS0  0000001c103c0000GROUPS"
          .replace("GROUPS", "038f00010000000100000001[08]08f00020000000100000002");

  @TempDir Path directory;

  private static LibiscsiSession login(MultiHeadFixture heads, MultiHeadFixture.Lun lun, int head)
      throws IOException {
    return LibiscsiSession.login(
        heads.portals(head).getFirst(),
        lun.target(),
        "iqn.2026-01.com.example:host",
        1 + head,
        Duration.ofSeconds(30));
  }

  /** Returns the status, sense and data of a command, after any pending unit attentions. */
  private static String execute(LibiscsiSession node, String cdb, byte[] out) throws IOException {
    LibiscsiSession.Response answer;
    do {
      answer = node.command(0, cdb, out, out.length > 0 ? 0 : 255);
    } while (answer.sense().startsWith("6/"));
    byte[] data = new byte[answer.data().remaining()];
    answer.data().get(data);
    return "%d %s %s".formatted(answer.status(), answer.sense(), HexFormat.of().formatHex(data));
  }

  private static String report(LibiscsiSession node) throws IOException {
    return execute(node, REPORT, new byte[0]) + execute(node, REPORT_EXTENDED, new byte[0]);
  }

  /** Requests that a port group become optimized. */
  private static String set(LibiscsiSession node, int group) throws IOException {
    return execute(node, SET, new byte[] {0, 0, 0, 0, 0, 0, 0, (byte) group});
  }

  /**
   * Returns the response that both nodes give. They must agree immediately, without time to
   * converge.
   */
  private static String assertSameReport(LibiscsiSession one, LibiscsiSession other)
      throws IOException {
    String reported = report(one);
    assertThat(report(other)).isEqualTo(reported);
    return reported;
  }

  /**
   * Initiators at the two nodes take turns selecting the master. Each selection is sent through
   * both nodes.
   */
  private static void compareChoices(MultiHeadFixture heads, MultiHeadFixture.Lun lun)
      throws IOException {
    try (LibiscsiSession one = login(heads, lun, 0);
        LibiscsiSession other = login(heads, lun, 1)) {
      assertSameReport(one, other);
      for (int group : new int[] {1, 2, 1, 2, NO_GROUP}) {
        String outcome = set(one, group);
        String reported = assertSameReport(one, other);
        assertThat(set(other, group)).isEqualTo(outcome);
        assertThat(assertSameReport(other, one)).as("what is so already").isEqualTo(reported);
        assertThat(outcome).isEqualTo(group == NO_GROUP ? "2 5/2600 " : "0  ");
      }
    }
  }

  @Test
  void bothNodesReportTheSameGroupsAfterAMasterChangeAndANodeFailure()
      throws IOException, InterruptedException {
    try (MultiHeadFixture heads =
        MultiHeadFixture.start(directory, List.of(IscsiTargetMultipathMode.values()))) {
      for (MultiHeadFixture.Lun lun : heads.luns()) {
        compareChoices(heads, lun);
      }

      HeadFault.KILLED.inject(heads, 0);
      for (MultiHeadFixture.Lun lun : heads.luns()) {
        try (LibiscsiSession other = login(heads, lun, 1)) {
          assertThat(report(other)).as("%s", lun).matches(FIRST_UNAVAILABLE);
        }
      }

      HeadFault.KILLED.end(heads, 0);
      heads.awaitAllUp();
      for (MultiHeadFixture.Lun lun : heads.luns()) {
        try (LibiscsiSession one = login(heads, lun, 0);
            LibiscsiSession other = login(heads, lun, 1)) {
          assertSameReport(one, other);
        }
      }
    }
  }
}

package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.it.LibiscsiSession.Response;
import io.mirrorctl.node.targets.IscsiTargetMultipathMode;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests the sanitizing of a LUN while heads fail. */
@Tag("slow")
class SanitizeFailoverIT {
  private static final byte[] NOTHING = new byte[0];
  private static final byte PATTERN = 0x5a;

  /**
   * The progress, as a fraction of 0x10000, that an initiator must see before the head is killed.
   */
  private static final int A_THIRD = 0x5555;

  @TempDir Path directory;

  @Test
  void theSurvivingHeadCompletesAnInterruptedSanitize() throws IOException, InterruptedException {
    try (MultiHeadFixture heads =
        MultiHeadFixture.start(directory, List.of(IscsiTargetMultipathMode.ACTIVE_ACTIVE))) {
      MultiHeadFixture.Lun lun = heads.luns().getFirst();
      int done;
      try (LibiscsiSession session = login(heads, 0, lun)) {
        assertThat(notReadyReason(session)).as("no condition is left to report").isEmpty();
        byte[] overwriteOnce = {1, 0, 0, 1, PATTERN};
        assertThat(session.command(0, "48 81 0000000000 0005 00", overwriteOnce, 0).status())
            .isEqualTo(RawIscsi.GOOD);
        await().atMost(TestTimeout.AFTER).until(() -> progress(session) > A_THIRD);
        done = progress(session);
        heads.head(0).node().kill();
      }

      try (LibiscsiSession session = login(heads, 1, lun)) {
        assertThat(notReadyReason(session)).isEqualTo("2/041b");
        assertThat(progress(session))
            .as("resumes from the earlier progress")
            .isGreaterThanOrEqualTo(done);
        await().atMost(TestTimeout.AFTER).until(() -> notReadyReason(session).isEmpty());
      }
      assertWiped(heads, lun);
      heads.head(0).node().restart();
      heads.awaitAllUp();
      heads.stopAndVerify();
    }
  }

  private static LibiscsiSession login(MultiHeadFixture heads, int head, MultiHeadFixture.Lun lun)
      throws IOException {
    return LibiscsiSession.login(
        heads.portals(head).getFirst(),
        lun.target(),
        "iqn.2026-01.com.example:host",
        1,
        Duration.ofSeconds(20));
  }

  /**
   * Returns why the LUN is not ready, after consuming all unit attentions, or an empty string if it
   * is ready.
   */
  private static String notReadyReason(LibiscsiSession session) throws IOException {
    String sense;
    do {
      sense = session.command(0, "00 00000000 00", NOTHING, 0).sense();
    } while (sense.startsWith("6/"));
    return sense;
  }

  /** Returns the progress from REQUEST SENSE, as a fraction of 0x10000. */
  private static int progress(LibiscsiSession session) throws IOException {
    Response answer = session.command(0, "03 00 0000 12 00", NOTHING, 18);
    assertThat(answer.data().getShort(12)).isEqualTo((short) 0x041b);
    return Short.toUnsignedInt(answer.data().getShort(16));
  }

  private static void assertWiped(MultiHeadFixture heads, MultiHeadFixture.Lun lun)
      throws IOException {
    try (MultipathDisk disk =
        MultipathDisk.connect(heads.portals(1), lun.target(), "iqn.2026-01.com.example:h", 2)) {
      byte[] found = new byte[1 << 16];
      byte[] expected = new byte[found.length];
      Arrays.fill(expected, PATTERN);
      for (long at = 0; at + found.length <= disk.size(); at += found.length) {
        assertThat(disk.read(at, found)).isZero();
        assertThat(found).as("at %d", at).isEqualTo(expected);
      }
    }
  }
}

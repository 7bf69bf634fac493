package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.targets.IscsiTargetMultipathMode;
import io.mirrorctl.node.targets.TargetChangeRequest;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.SplittableRandom;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests atomic writes through heads that are killed while the writes are in progress. */
@Tag("slow")
class AtomicWriteFailoverIT {
  private static final int BLOCK = 512;
  private static final int BLOCKS = 256;
  private static final int ROUNDS = 2;

  @TempDir Path directory;

  /** An initiator that writes increasing numbers, each to all blocks with a single command. */
  private static final class Writer {
    private final MultiHeadFixture.Lun lun;
    private volatile int sent;
    private volatile int acknowledged;

    private Writer(MultiHeadFixture.Lun lun) {
      this.lun = lun;
    }

    /** Writes through the portal until its head dies. */
    private void writeTo(String portal) {
      try (LibiscsiSession session = login(portal, lun)) {
        int number = sent;
        while (true) {
          sent = ++number;
          byte[] data = filled(number);
          LibiscsiSession.Response answer =
              session.command(
                  0, "9c 00 0000000000000007 0000 %04x 00 00".formatted(BLOCKS), data, 0);
          if (answer.status() == RawIscsi.GOOD) {
            acknowledged = number;
          }
        }
      } catch (IOException e) {
        // The head was killed.
      }
    }

    /**
     * Verifies that all blocks read through the portals hold the same number, and that this number
     * is not one that was already overwritten.
     */
    private void check(List<String> portals) throws IOException {
      byte[] found = new byte[BLOCK * BLOCKS];
      try (MultipathDisk disk =
          MultipathDisk.connect(portals, lun.target(), "iqn.2026-01.com.example:reader", 9)) {
        assertThat(disk.read(7 * BLOCK, found)).isZero();
      }
      int number = ByteBuffer.wrap(found).getInt(0);
      assertThat(found).isEqualTo(filled(number));
      assertThat(number).isBetween(acknowledged, sent);
    }

    private static byte[] filled(int number) {
      ByteBuffer data = ByteBuffer.allocate(BLOCK * BLOCKS);
      while (data.hasRemaining()) {
        data.putInt(number);
      }
      return data.array();
    }
  }

  private static LibiscsiSession login(String portal, MultiHeadFixture.Lun lun) throws IOException {
    return LibiscsiSession.login(
        portal, lun.target(), "iqn.2026-01.com.example:writer", 1, Duration.ofSeconds(20));
  }

  @Test
  void aWriteIsAllOrNothingWhicheverHeadDies() throws IOException, InterruptedException {
    var random = new SplittableRandom(1);
    List<IscsiTargetMultipathMode> modes =
        List.of(IscsiTargetMultipathMode.ACTIVE_ACTIVE, IscsiTargetMultipathMode.PROXY);
    try (MultiHeadFixture heads = MultiHeadFixture.start(directory, modes)) {
      mapWithAtomicWrites(heads);
      List<Writer> writers = heads.luns().stream().map(Writer::new).toList();
      for (int round = 0; round < ROUNDS; round++) {
        int victim = round % 2;
        var threads = new ArrayList<Thread>();
        for (Writer writer : writers) {
          String portal = heads.portals(victim).getFirst();
          threads.add(Thread.ofPlatform().start(() -> writer.writeTo(portal)));
        }
        for (Writer writer : writers) {
          int sent = writer.sent;
          await("%s is written".formatted(writer.lun)).until(() -> writer.acknowledged > sent);
        }
        Thread.sleep(random.nextInt(100));
        heads.head(victim).node().kill();
        for (Thread thread : threads) {
          thread.join();
        }
        for (Writer writer : writers) {
          writer.check(heads.portals(1 - victim));
        }
        heads.head(victim).node().restart();
        heads.awaitAllUp();
      }
      heads.stopAndVerify();
    }
  }

  /**
   * Maps the LUNs with atomic writes. Only one node runs the arrays during this step, because it
   * changes where they end.
   */
  private static void mapWithAtomicWrites(MultiHeadFixture heads)
      throws IOException, InterruptedException {
    int _ = heads.head(1).node().terminate();
    for (MultiHeadFixture.Lun lun : heads.luns()) {
      change(heads, new TargetChangeRequest.Unmap(lun.target(), 0));
      change(
          heads, TargetChangeRequest.Map.builder(lun.target(), lun.array()).atomic(true).build());
    }
    heads.head(1).node().restart();
    heads.awaitAllUp();
  }

  private static void change(MultiHeadFixture heads, TargetChangeRequest change)
      throws IOException, InterruptedException {
    var _ = heads.head(0).ask(new NodeRequest.ChangeTarget(change));
  }
}

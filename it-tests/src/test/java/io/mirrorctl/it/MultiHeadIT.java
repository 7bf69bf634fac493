package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.iscsi.TestChap;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.targets.IscsiTargetMultipathMode;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Random;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Initiators use LUNs that two nodes serve together. */
@Tag("slow")
class MultiHeadIT {
  @TempDir Path directory;

  /**
   * {@code -Dcrash.rounds=N} sets the number of rounds (default 300). {@code -Dcrash.trouble=PART}
   * selects only the faults whose names contain PART. The short variants are {@link
   * HeadPartitionIT}, {@link HeadShutdownIT} and {@link HeadCrashIT}.
   */
  @Tag("nightly")
  @Test
  void noAcknowledgedWriteIsLostInManyRounds() throws IOException, InterruptedException {
    String part = System.getProperty("crash.trouble", "");
    List<HeadFault> faults =
        Arrays.stream(HeadFault.values()).filter(one -> one.name().contains(part)).toList();
    HeadFaultRounds.run(directory, Integer.getInteger("crash.rounds", 300), faults);
  }

  @Test
  void aHeadWithoutTheArrayServesItByProxy() throws IOException, InterruptedException {
    try (MultiHeadFixture heads =
        MultiHeadFixture.start(directory, List.of(IscsiTargetMultipathMode.PROXY))) {
      MultiHeadFixture.Lun lun = heads.luns().getFirst();
      List<String> portals = heads.portals(0);
      heads.head(0).stopArray(lun);
      try (MultipathDisk viaFirst = connect(portals.subList(0, 1), lun, 1);
          MultipathDisk viaSecond = connect(portals.subList(1, 2), lun, 2)) {
        assertWriteIsVisible(viaFirst, viaSecond, 1);

        heads.cutInterlink(); // The heads must then reach agreement without the interlink.
        await().ignoreExceptions().until(() -> !heads.head(1).isLinked());
        heads.restoreInterlink();
        assertWriteIsVisible(viaFirst, viaSecond, 2);
      }
    }
  }

  @Test
  void anInitiatorAtAHeadWithoutTheArrayIsNotifiedOfAGrow()
      throws IOException, InterruptedException {
    try (MultiHeadFixture heads =
        MultiHeadFixture.start(directory, List.of(IscsiTargetMultipathMode.PROXY))) {
      MultiHeadFixture.Lun lun = heads.luns().getFirst();
      long small = 8 << 20;
      heads.head(1).resize(lun, small);
      heads.head(0).stopArray(lun);
      try (var session =
          LibiscsiSession.login(
              heads.portals(0).getFirst(),
              lun.target(),
              "iqn.2026-01.com.example:h",
              1,
              Duration.ofSeconds(30))) {
        // All unit attentions have been reported.
        await().until(() -> size(session) == small && sense(session).isEmpty());

        heads.head(1).resize(lun, NodeRequest.Grow.LARGEST);

        await().until(() -> sense(session).equals("6/2a09"));
        assertThat(size(session)).isGreaterThan(small);
        assertThat(sense(session)).isEmpty();
      }
    }
  }

  private static String sense(LibiscsiSession session) throws IOException {
    return session.command(0, "00 00000000 00", new byte[0], 0).sense();
  }

  /** Returns the size from READ CAPACITY, or 0 if the target reports another condition first. */
  private static long size(LibiscsiSession session) throws IOException {
    ByteBuffer last = session.command(0, "25 00 00000000 0000 00 00", new byte[0], 8).data();
    return last.hasRemaining() ? (last.getInt(0) + 1L) * last.getInt(4) : 0;
  }

  /**
   * Firmware and hypervisors send commands that exceed the transfer length that the disk
   * advertises.
   */
  @Test
  void commandsOfAnyLengthGoThroughEachHead() throws IOException, InterruptedException {
    List<IscsiTargetMultipathMode> modes =
        List.of(IscsiTargetMultipathMode.ACTIVE_ACTIVE, IscsiTargetMultipathMode.PROXY);
    try (MultiHeadFixture heads = MultiHeadFixture.startWithFastTls(directory, modes, 40 << 20)) {
      for (MultiHeadFixture.Lun lun : heads.luns()) {
        for (int head = 0; head < 2; head++) {
          byte[] data = new byte[20 << 20];
          new Random(head).nextBytes(data);
          try (LibiscsiSession writes = login(heads, head, lun);
              LibiscsiSession reads = login(heads, 1 - head, lun)) {
            await().until(() -> sense(writes).isEmpty() && sense(reads).isEmpty());
            String range = "00000007 00 a000 00";

            assertThat(writes.command(0, "2a 00 " + range, data, 0).status()).isZero();

            var read = reads.command(0, "28 00 " + range, new byte[0], data.length);
            assertThat(read.status()).as("sense %s", read.sense()).isZero();
            assertThat(read.data()).isEqualTo(ByteBuffer.wrap(data));
          } catch (IOException e) {
            throw new IOException("%s, n%d%n%s".formatted(lun.mode(), head + 1, heads.logs()), e);
          }
        }
      }
      heads.stopAndVerify();
    }
  }

  /** During an upgrade, only one of the heads runs the new release. */
  @Test
  void aHeadServesBesideOneOfAnEarlierRelease() throws IOException, InterruptedException {
    List<IscsiTargetMultipathMode> modes =
        List.of(IscsiTargetMultipathMode.ACTIVE_ACTIVE, IscsiTargetMultipathMode.PROXY);
    ReleasedProgram earlier = ReleasedProgram.of(ReleasedProgram.LATEST);
    try (MultiHeadFixture heads = MultiHeadFixture.start(directory, modes, earlier)) {
      for (MultiHeadFixture.Lun lun : heads.luns()) {
        try (MultipathDisk viaFirst = connect(heads.portals(0).subList(0, 1), lun, 1);
            MultipathDisk viaSecond = connect(heads.portals(1).subList(0, 1), lun, 2)) {
          for (int i = 1; i < 100; i += 2) {
            assertWriteIsVisible(viaFirst, viaSecond, i);
            assertWriteIsVisible(viaSecond, viaFirst, i + 1);
          }
        }
      }
    }
  }

  private static LibiscsiSession login(MultiHeadFixture heads, int head, MultiHeadFixture.Lun lun)
      throws IOException {
    return LibiscsiSession.login(
        heads.portals(head).getFirst(),
        lun.target(),
        "iqn.2026-01.com.example:h",
        1 + head,
        Duration.ofMinutes(1));
  }

  private static MultipathDisk connect(List<String> portals, MultiHeadFixture.Lun lun, int isid)
      throws IOException {
    return MultipathDisk.connect(portals, lun.target(), "iqn.2026-01.com.example:h" + isid, isid);
  }

  /** Asserts that data written through one disk can be read through the other. */
  private static void assertWriteIsVisible(MultipathDisk from, MultipathDisk to, int content)
      throws IOException {
    byte[] data = new byte[WriteLedger.BLOCK];
    Arrays.fill(data, (byte) content);
    assertThat(from.write(WriteLedger.BLOCK, data, true)).isZero();
    byte[] found = new byte[WriteLedger.BLOCK];
    assertThat(to.read(WriteLedger.BLOCK, found)).isZero();
    assertThat(found).isEqualTo(data);
  }

  @Test
  void aDiscoveryAtOneHeadFindsBoth() throws IOException, InterruptedException {
    try (MultiHeadFixture heads =
        MultiHeadFixture.start(directory, List.of(IscsiTargetMultipathMode.ACTIVE_ACTIVE))) {
      List<String> portals = heads.portals(0);
      String found = Tool.of("iscsi-ls", "iscsi://" + portals.get(0)).run().out();
      assertThat(found).contains(portals.get(0) + ",1", portals.get(1) + ",2");
    }
  }

  @Tag("nightly")
  @Test
  void theLibiscsiTestsSeeOneDiskThroughTwoHeads() throws IOException, InterruptedException {
    List<IscsiTargetMultipathMode> modes =
        List.of(IscsiTargetMultipathMode.ACTIVE_ACTIVE, IscsiTargetMultipathMode.PROXY);
    try (MultiHeadFixture heads = MultiHeadFixture.start(directory, modes)) {
      for (MultiHeadFixture.Lun lun : heads.luns()) {
        for (int first = 0; first < 2; first++) {
          for (String suite :
              List.of("MultipathIO", "ProutClear", "ProutReserve", "ProutPreempt")) {
            assertPassed("SCSI." + suite, lun, heads, first);
          }
        }
      }
    }
  }

  private void assertPassed(
      String suite, MultiHeadFixture.Lun lun, MultiHeadFixture heads, int first)
      throws IOException {
    var command = new ArrayList<>(List.of("iscsi-test-cu", "--dataloss", "--test", suite));
    heads.portals(first).forEach(portal -> command.add(TestChap.url(portal, lun.target())));
    try (MultipathDisk disk =
        MultipathDisk.connect(heads.portals(first), lun.target(), "iqn.2026-01.com.example:h", 1)) {
      // libiscsi 1.19 expects zeroes in one more block than it has zeroed.
      assertThat(disk.writeZeroes(0, 1 << 20)).isZero();
    }
    String stdout = Tool.of(command).runUnchecked().out();
    Path output = Files.writeString(directory.resolve("iscsi-test-cu"), stdout);
    assertThat(Tool.of("awk", "-f", "src/iscsi/tool-results", output).run().out().lines())
        .as("%s by %s%n%s%n%s", command, heads.head(first).name, stdout, heads.logs())
        .isNotEmpty()
        .allMatch(line -> line.split("\t", -1)[1].equals("passed"));
  }
}

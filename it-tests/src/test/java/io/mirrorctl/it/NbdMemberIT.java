package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.tiers.Repetition;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.SplittableRandom;
import java.util.function.UnaryOperator;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests an array that consists of a file and an NBD export whose server stops and restarts. */
@Tag("slow")
class NbdMemberIT {
  private static final long MEMBER_BYTES = 32 << 20;

  @TempDir Path directory;

  @Repetition(of = "writesLostFromTheServersCacheAreResynced")
  @Test
  void aServerThatIsKilledAndStartedAgainUnderLoadStaysAMember() throws Exception {
    List<Path> files =
        TestArrayCreator.create(directory, MEMBER_BYTES, 2, BitmapKind.INTERNAL, 65536);
    Path socket = directory.resolve("nbdkit.sock");
    Background server = nbdkit(files.get(1), socket);
    try {
      String url = "nbd+unix:///?socket=" + socket;
      try (var array = ServedArray.start(directory, List.of(files.get(0), url))) {
        var ledger = new WriteLedger(size(array));
        try (var writers = CrashWriters.start(array, ledger, new SplittableRandom(21))) {
          ledger.awaitDurableWrite(TestTimeout.AFTER);
          for (int i = 0; i < 3; i++) {
            Thread.sleep(300);
            server.kill();
            Thread.sleep(200);
            server = nbdkit(files.get(1), socket);
          }
          Thread.sleep(300);
          writers.stop();
        }
        assertIntact(array, ledger);
        assertThat(array.member(url).state()).isEqualTo("in-sync");
        assertThat(array.node().terminate()).isZero();
      }
    } finally {
      server.kill();
    }
    assertThat(MemberFiles.sameData(files.get(0), files.get(1))).isTrue();
  }

  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void writesLostFromTheServersCacheAreResynced(boolean writeCache) throws Exception {
    Path file = TestArrayCreator.files(directory, MEMBER_BYTES, 1).getFirst();
    var disk = new SimDisk("remote", MEMBER_BYTES);
    try (BlockDevice local = FileDevice.open(file, new DeviceAccess.Exclusive())) {
      TestArrayCreator.create(List.of(local, disk), BitmapKind.INTERNAL, 65536);
    }
    Path socket = directory.resolve("remote.sock");
    try (var remote = CrashMembers.losingPower(socket, List.of(disk), UnaryOperator.identity());
        var array =
            ServedArray.start(
                directory,
                List.of(file, remote.disks().getFirst()),
                "--write-cache",
                writeCache ? "on" : "off")) {
      var random = new SplittableRandom(22);
      var ledger = new WriteLedger(size(array), writeCache);
      try (var writers = CrashWriters.start(array, ledger, random.split())) {
        ledger.awaitDurableWrite(TestTimeout.AFTER);
        for (int i = 0; i < 5; i++) {
          Thread.sleep(300);
          remote.simulateCrash(random);
        }
        Thread.sleep(300);
        writers.stop();
      }
      assertIntact(array, ledger);
      assertThat(array.member(remote.disks().getFirst()).state()).isEqualTo("in-sync");
      assertThat(array.node().terminate()).isZero();
      remote.inspect(devices -> {
        try (BlockDevice local = FileDevice.open(file, new DeviceAccess.ReadOnly())) {
          assertThat(MemberAudit.of(List.of(local, devices.getFirst())).differences()).isEmpty();
        }
      });
    }
  }

  private Background nbdkit(Path file, Path socket) throws IOException {
    Files.deleteIfExists(socket);
    var server =
        Background.start(
            List.of("nbdkit", "-f", "-U", socket.toString(), "file", file.toString()),
            directory.resolve("nbdkit.log"));
    server.awaitListening(socket);
    return server;
  }

  private static long size(ServedArray array) throws IOException {
    try (RawNbd client = array.connect()) {
      return client.size();
    }
  }

  /** Asserts that all written data is present on all members. */
  private static void assertIntact(ServedArray array, WriteLedger ledger)
      throws IOException, InterruptedException {
    array.awaitIdle();
    try (RawNbd client = array.connect()) {
      long flush = ledger.beforeFlush();
      assertThat(client.flush()).isZero();
      ledger.flushed(flush);
    }
    assertThat(ledger.durableWrites()).isPositive();
    assertThat(ledger.violations(CrashRounds.contents(array))).isEmpty();
    assertThat(array.check().mismatchBytes()).isZero();
  }
}

package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.dlm.zookeeper.TcpProxy;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.targets.TargetChangeRequest;
import io.mirrorctl.node.targets.TestInitiators;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.SplittableRandom;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests initiators that write to a LUN over two paths, which are cut in turn. */
class IscsiMultipathIT {
  private static final String TARGET = "iqn.2026-01.com.example:disks";
  private static final String INITIATOR = "iqn.2026-01.com.example:host";

  @TempDir Path directory;

  @Tag("slow")
  @Test
  void noAcknowledgedWriteIsLostWhenPathsBreak() throws IOException, InterruptedException {
    List<Path> disks =
        TestArrayCreator.create(directory, 32 << 20, 2, BitmapKind.INTERNAL, 1 << 16);
    try (ServedArray array =
        ServedArray.start(directory, disks, "--iscsi", "127.0.0.1:0", "--iscsi", "127.0.0.1:0")) {
      createTarget(array);
      List<String> portals = List.of(array.node().ready().fields().get("iscsi").split(","));
      assertThat(portals).hasSize(2);
      try (var first = new TcpProxy(portals.get(0));
          var second = new TcpProxy(portals.get(1))) {
        writeWhileCutting(first, second);
      }
      assertThat(array.check().mismatchBytes()).isZero();
      assertThat(array.node().terminate()).isZero();
    }
  }

  private static void writeWhileCutting(TcpProxy first, TcpProxy second) throws IOException {
    List<String> portals = List.of(first.connectString(), second.connectString());
    MultipathDisk one = MultipathDisk.connect(portals, TARGET, INITIATOR, 0x10);
    MultipathDisk other = MultipathDisk.connect(portals, TARGET, INITIATOR, 0x20);
    var ledger = new WriteLedger(one.size());
    try (CrashWriters writers =
        CrashWriters.start(List.of(one, other), ledger, new SplittableRandom(5))) {
      for (TcpProxy path : List.of(first, second)) {
        awaitWrites(ledger);
        int moves = one.pathSwitches();
        path.cut();
        await().until(() -> one.pathSwitches() > moves);
        awaitWrites(ledger);
        path.restore();
      }
      writers.stop();
      assertThat(ledger.violations(CrashRounds.contents(one))).isEmpty();
    }
  }

  private static void awaitWrites(WriteLedger ledger) {
    long writes = ledger.durableWrites();
    await().until(() -> ledger.durableWrites() >= writes + 10);
  }

  private static void createTarget(ServedArray array) throws IOException, InterruptedException {
    for (TargetChangeRequest change :
        List.of(
            new TargetChangeRequest.Create(TARGET),
            new TargetChangeRequest.Map(TARGET, ServedArray.NAME),
            TestInitiators.allowAny(TARGET))) {
      array.ask(new NodeRequest.ChangeTarget(change));
    }
  }
}

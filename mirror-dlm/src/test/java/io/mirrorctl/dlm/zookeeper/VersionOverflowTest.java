package io.mirrorctl.dlm.zookeeper;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.EntryVersionArithmetic;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import org.apache.zookeeper.server.ServerCnxnFactory;
import org.apache.zookeeper.server.ZooKeeperServer;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Conditional writes stay conditional while the version counter of a real server overflows. */
class VersionOverflowTest {
  private final ZooKeeperTestSessions sessions = new ZooKeeperTestSessions();
  private ZooKeeperServer server;
  private Store store;

  @BeforeEach
  void start(@TempDir Path directory) throws Exception {
    server = new ZooKeeperServer(directory.toFile(), directory.toFile(), 3000);
    var listener =
        ServerCnxnFactory.createFactory(
            new InetSocketAddress(InetAddress.ofLiteral("127.0.0.1"), 0), 10);
    sessions.<AutoCloseable>closeLater(server.getTxnLogFactory()::close);
    sessions.<AutoCloseable>closeLater(listener::shutdown);
    listener.startup(server);
    store =
        sessions.connect(
            ZooKeeperOptions.of("127.0.0.1:" + listener.getLocalPort(), "/root")
                .withSessionTimeout(Duration.ofSeconds(30)));
    commit(new StoreOp.Create("/a", Bytes.utf8("first"), StoreOp.Lifetime.PERSISTENT));
  }

  @AfterEach
  void stop() {
    sessions.close();
  }

  private CommitResult commit(StoreOp op) {
    return store.commit(List.of(op)).join();
  }

  private void setVersion(int version) throws Exception {
    var tree = server.getZKDatabase().getDataTree();
    tree.setData("/root/a", Bytes.utf8("first").toArray(), version, tree.lastProcessedZxid, 0);
  }

  @ParameterizedTest
  @CsvSource({"2147483647, -2147483648", "-3, -2"})
  void onlyTheFirstOfTwoWritersSucceeds(int before, int after) throws Exception {
    setVersion(before);
    assertThat(commit(new StoreOp.Put("/a", Bytes.utf8("winner"), before)))
        .isInstanceOf(CommitResult.Committed.class);
    assertThat(commit(new StoreOp.Put("/a", Bytes.utf8("loser"), before)))
        .isEqualTo(new CommitResult.Refused(0, CommitResult.Reason.OTHER_VERSION));
    assertThat(EntryVersionArithmetic.next(before)).isEqualTo(after);
    assertThat(commit(new StoreOp.Check("/a", after))).isInstanceOf(CommitResult.Committed.class);
    assertThat(store.read("/a").join()).contains(new StoreEntry(Bytes.utf8("winner"), after, 0));
  }

  /** This server skips -1 itself, so the second write, which older ones need, adds a version. */
  @Test
  void aWriteAtTheLastVersionPassesMinusOne() throws Exception {
    setVersion(-2);
    assertThat(commit(new StoreOp.Put("/a", Bytes.utf8("winner"), -2)))
        .isInstanceOf(CommitResult.Committed.class);
    assertThat(server.getZKDatabase().getDataTree().statNode("/root/a", null).getVersion()).isOne();
    assertThat(EntryVersionArithmetic.next(-2)).isZero();
    for (int stale : new int[] {-2, 0}) {
      assertThat(commit(new StoreOp.Put("/a", Bytes.utf8("loser"), stale)))
          .isEqualTo(new CommitResult.Refused(0, CommitResult.Reason.OTHER_VERSION));
    }
    assertThat(store.read("/a").join()).contains(new StoreEntry(Bytes.utf8("winner"), 1, 0));
  }

  @Test
  void aReadAdvancesAZnodeThatWasLeftAtMinusOne() throws Exception {
    setVersion(-1);
    assertThat(store.read("/a").join()).contains(new StoreEntry(Bytes.utf8("first"), 0, 0));
  }
}

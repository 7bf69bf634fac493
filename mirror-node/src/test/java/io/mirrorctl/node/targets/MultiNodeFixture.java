package io.mirrorctl.node.targets;

import static org.awaitility.Awaitility.await;

import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.scsi.state.LunRecord;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Path;
import java.util.UUID;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.io.TempDir;

/** The base class for tests of nodes in a cluster. Each test has its own ZooKeeper server. */
abstract class MultiNodeFixture {

  static final String A = "iqn.2026-01.com.example:a";
  static final String B = "iqn.2026-01.com.example:b";
  static final String HOST = "iqn.2026-01.com.example:host";

  EmbeddedZooKeeper server;

  @BeforeEach
  void start(@TempDir Path directory) throws Exception {
    server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
  }

  @AfterEach
  void stop() throws Exception {
    server.close();
  }

  static boolean hasRecord(MultiHeadTestNode node, UUID array) {
    try {
      return node.store.luns().contains(array);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  static boolean isMaster(MultiHeadTestNode node, UUID array) {
    LunRecord record = node.multiHead.served().units().get(array).state().record();
    return node.multiHead.heads().master(record.roles(), array).isPresent();
  }

  static void until(BooleanSupplier condition) {
    await().until(condition::getAsBoolean);
  }
}

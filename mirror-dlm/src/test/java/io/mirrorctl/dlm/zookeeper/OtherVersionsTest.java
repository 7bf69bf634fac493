package io.mirrorctl.dlm.zookeeper;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.store.StoreContract;
import java.io.IOException;
import java.nio.file.Path;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.condition.EnabledIfSystemProperty;
import org.junit.jupiter.api.io.TempDir;

/**
 * Runs the store contract against another version of the ZooKeeper server, whose jars are in a
 * directory; see .ci/zookeeper.
 */
@EnabledIfSystemProperty(named = "zookeeper.jars", matches = ".+")
class OtherVersionsTest extends StoreContract {
  private static StandaloneServer server;

  private final ZooKeeperPeers peers = new ZooKeeperPeers(server.connectString());

  @BeforeAll
  static void start(@TempDir Path directory) {
    server = StandaloneServer.of(Path.of(System.getProperty("zookeeper.jars")), directory);
  }

  @AfterAll
  static void stop() throws IOException {
    server.close();
    assertThat(server.log()).anyMatch(line -> line.contains(" INFO "));
    assertThat(server.log().stream().filter(line -> line.contains(" ERROR "))).isEmpty();
  }

  @AfterEach
  void close() {
    peers.close();
  }

  @Override
  protected boolean until(BooleanSupplier condition) {
    return peers.until(condition);
  }

  @Override
  protected Peer peer() {
    return peers.peer();
  }
}

package io.mirrorctl.dlm.zookeeper;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.block.SizeLimitedFileIo;
import java.io.Closeable;
import java.io.IOException;
import java.io.StringReader;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.util.Properties;
import java.util.concurrent.CompletableFuture;
import org.apache.zookeeper.server.DatadirCleanupManager;
import org.apache.zookeeper.server.quorum.QuorumPeer;
import org.apache.zookeeper.server.quorum.QuorumPeerConfig;
import org.apache.zookeeper.server.quorum.QuorumPeerMain;

/**
 * One server of an Apache ZooKeeper ensemble. Unlike {@link EmbeddedZooKeeper}, an ensemble server
 * needs a process of its own, because ZooKeeper terminates the process on errors that could make
 * the replicas diverge.
 */
public final class EnsembleMember implements Closeable {
  private final DataLossGuardedQuorumPeer peer;
  private final DatadirCleanupManager cleanupManager;
  private final CompletableFuture<Void> stopped = new CompletableFuture<>();

  private EnsembleMember(QuorumPeerConfig config) throws IOException {
    peer = new DataLossGuardedQuorumPeer();
    cleanupManager =
        new DatadirCleanupManager(
            config.getDataDir(),
            config.getDataLogDir(),
            config.getSnapRetainCount(),
            config.getPurgeInterval());
  }

  /**
   * Starts a server in the background.
   *
   * @param file a standard {@code zoo.cfg}
   * @throws IllegalArgumentException if the configuration is invalid
   */
  public static EnsembleMember start(Path file) throws IOException {
    var config = new QuorumPeerConfig();
    try {
      var properties = new Properties();
      properties.load(
          new StringReader(SizeLimitedFileIo.stripLine(SizeLimitedFileIo.readText(file))));
      config.parseProperties(properties);
    } catch (NoSuchFileException e) {
      throw new IllegalArgumentException(file + " does not exist", e);
    } catch (IOException | QuorumPeerConfig.ConfigException | IllegalArgumentException e) {
      throw new IllegalArgumentException(
          "%s is not a valid ZooKeeper configuration: %s".formatted(file, e.getMessage()), e);
    }
    checkArgument(
        config.isDistributed(),
        "%s defines no ensemble; add a line server.N=HOST:2888:3888 for each server",
        file);
    checkArgument(
        !"no".equals(System.getProperty("zookeeper.forceSync")),
        "with forceSync=no, ZooKeeper could lose changes that it has acknowledged; remove the setting");
    System.setProperty("zookeeper.admin.enableServer", "false");
    Files.createDirectories(config.getDataDir().toPath().resolve("version-2"));
    var member = new EnsembleMember(config);
    member.cleanupManager.start();
    Thread.ofPlatform().name("zookeeper-server").daemon(true).start(() -> member.run(config));
    return member;
  }

  private void run(QuorumPeerConfig config) {
    try {
      new QuorumPeerMain() {
        @Override
        protected QuorumPeer getQuorumPeer() {
          return peer;
        }
      }.runFromConfig(config);
      stopped.complete(null);
    } catch (Exception | Error e) {
      stopped.completeExceptionally(
          new IOException("ZooKeeper has failed: " + EnsembleDiagnosis.rootCauseMessage(e), e));
    }
  }

  /** Returns whether the server has loaded its data and opened its client port. */
  public boolean isRunning() {
    return peer.isAlive();
  }

  /** Returns whether the server is part of a majority and accepts clients. */
  public boolean isServing() {
    return peer.getZabState() == QuorumPeer.ZabState.BROADCAST;
  }

  boolean isAbstaining() {
    return peer.isAbstaining();
  }

  /**
   * Returns a future that completes when the server stops. The future completes exceptionally if
   * the server has failed.
   */
  public CompletableFuture<Void> stopped() {
    return stopped.copy();
  }

  @Override
  public void close() {
    cleanupManager.shutdown();
    if (peer.isAlive()) {
      peer.shutdown();
    }
  }
}

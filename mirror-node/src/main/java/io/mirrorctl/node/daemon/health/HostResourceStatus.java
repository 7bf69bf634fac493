package io.mirrorctl.node.daemon.health;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.SparseFileSpaceUsage;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.ha.link.LinkConfig;
import io.mirrorctl.nbd.DiskServerHealthSource;
import io.mirrorctl.net.TlsContexts;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.daemon.NodeConfig;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.function.Predicate;
import java.util.stream.Stream;
import tools.jackson.core.JacksonException;
import tools.jackson.databind.json.JsonMapper;

/**
 * The status of the host resources that can run out: free disk space and the remaining lifetime of
 * certificates. Disk servers send this record to nodes as JSON (docs/reference/formats.md), so new
 * keys can be added but existing keys must not change.
 *
 * @param member the space available to the member disk, if that disk is a writable file
 * @param state the state directory with the least free space
 * @param certificate the certificate that expires first
 */
record HostResourceStatus(
    Optional<SparseFileSpaceUsage> member,
    Optional<Directory> state,
    Optional<Expiry> certificate) {
  static final HostResourceStatus UNKNOWN =
      new HostResourceStatus(Optional.empty(), Optional.empty(), Optional.empty());
  static final Duration INTERVAL = Duration.ofSeconds(5);

  record Directory(String path, long freeBytes) {}

  record Expiry(String file, long notAfterMillis) {}

  /**
   * Returns the resource status of the host that stores a member disk. The values are obtained
   * through the member's device, which may be local or on a disk server. This method can block if a
   * local file system is slow to respond.
   */
  static HostResourceStatus of(BlockDevice disk) throws IOException {
    return disk instanceof DiskServerHealthSource server
        ? decode(server.hostReport())
        : measure(Optional.of(disk), List.of(), List.of());
  }

  /**
   * Measures the free space in a node's configured directories, and reads the expiry dates of its
   * certificates.
   */
  static HostResourceStatus measure(NodeConfig node) throws IOException {
    Optional<LinkConfig> link = node.targets().interlink();
    Optional<ZooKeeperOptions.Tls> zookeeper =
        node.cluster().flatMap(ClusterConfig::servers).flatMap(ZooKeeperOptions::tls);
    Predicate<Path> isPem = file -> file.toString().endsWith(".pem");
    return measure(
        Optional.empty(),
        Stream.of(
                node.scan().last().map(Path::getParent),
                node.targets().directory(),
                node.cluster()
                    .flatMap(ClusterConfig::embedded)
                    .map(EmbeddedZooKeeper.Options::directory))
            .flatMap(Optional::stream)
            .toList(),
        Stream.of(
                node.tls().certificates(),
                node.tls().clientAuthority(),
                node.diskTls().certificate(),
                node.diskTls().authorities(),
                link.map(LinkConfig::certificate),
                link.map(LinkConfig::authorities),
                zookeeper.map(ZooKeeperOptions.Tls::trustStore).filter(isPem),
                zookeeper.flatMap(ZooKeeperOptions.Tls::keyStore).filter(isPem))
            .flatMap(Optional::stream)
            .distinct()
            .toList());
  }

  /** Measures the resources of this host. This method can block on a file system. */
  static HostResourceStatus measure(
      Optional<BlockDevice> disk, List<Path> directories, List<Path> certificates)
      throws IOException {
    List<Expiry> expiries = new ArrayList<>();
    for (Path file : certificates) {
      expiries.add(new Expiry(file.toString(), TlsContexts.expiry(file).toEpochMilli()));
    }
    return new HostResourceStatus(
        disk.orElse(null) instanceof FileDevice file ? file.space() : Optional.empty(),
        directories.stream()
            .map(Path::toFile)
            .filter(directory -> directory.getTotalSpace() > 0)
            .map(directory -> new Directory(directory.getPath(), directory.getUsableSpace()))
            .min(Comparator.comparingLong(Directory::freeBytes)),
        expiries.stream().min(Comparator.comparingLong(Expiry::notAfterMillis)));
  }

  String encode() {
    return JsonMapper.shared().writeValueAsString(this);
  }

  static HostResourceStatus decode(String json) throws IOException {
    try {
      return json.isEmpty()
          ? UNKNOWN
          : Objects.requireNonNullElse(
              JsonMapper.shared().readValue(json, HostResourceStatus.class), UNKNOWN);
    } catch (JacksonException e) {
      throw new IOException("the disk server sent an invalid report: " + e.getOriginalMessage(), e);
    }
  }
}

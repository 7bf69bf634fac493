package io.mirrorctl.cli.setup;

import io.mirrorctl.node.answer.CommandException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import picocli.CommandLine.Option;

/**
 * The options of {@code setup} that describe the host. Omitted options keep their earlier values.
 */
final class SetupOptions {
  @Option(
      names = "--cluster",
      paramLabel = "NAME",
      description = "Create a cluster of the hosts in --hosts. Run this on one host only.")
  Optional<String> cluster = Optional.empty();

  @Option(
      names = "--hosts",
      paramLabel = "HOST",
      split = ",",
      description =
          "All hosts of the cluster, each as NAME or NAME=ADDRESS. The first three run"
              + " ZooKeeper. To add, replace or remove a host, or to change its address, pass the"
              + " new list on every host, one at a time. A known NAME keeps its address.")
  List<String> hosts = new ArrayList<>();

  @Option(
      names = "--join",
      paramLabel = "FILE",
      description = "Join a cluster, using a copy of its file /etc/mirrorctl/NAME.cluster.")
  Optional<Path> join = Optional.empty();

  @Option(
      names = "--pool",
      paramLabel = "DISK|DIRECTORY",
      description =
          "Store volumes here. A blank disk is formatted as XFS and mounted. A directory must be"
              + " empty, and on local XFS or ext4. An existing pool keeps its files. Other commands"
              + " can then refer to /dev/sdb of host h1 as h1:sdb. May be repeated.")
  List<Path> pools = new ArrayList<>();

  @Option(
      names = "--remove-pool",
      paramLabel = "NAME",
      description =
          "Stop using a pool, such as sdb, that no volume needs and that does not have the last"
              + " copy of a snapshot. Nothing is erased.")
  List<String> removedPools = new ArrayList<>();

  @Option(
      names = "--replace-pool",
      paramLabel = "NAME",
      description =
          "Give the name and the port of a dead pool, such as sdb, to the disk in --with. The"
              + " volumes then regain their copies. The old disk is not erased.")
  Optional<String> replacedPool = Optional.empty();

  @Option(
      names = "--with",
      paramLabel = "DISK|DIRECTORY",
      description = "With --replace-pool: the blank disk or empty directory of the new pool.")
  Optional<Path> replacement = Optional.empty();

  @Option(
      names = "--overcommit",
      paramLabel = "N",
      description =
          "Let each pool of this host promise N times its space to volumes. The default is 1.")
  Optional<Double> overcommit = Optional.empty();

  @Option(
      names = "--replace-after",
      paramLabel = "DURATION|off",
      description =
          "Rebuild a volume's unreachable copy in another pool after this time. The default is"
              + " 30m. Use the same value on all hosts.")
  Optional<String> replaceAfter = Optional.empty();

  @Option(
      names = "--disk",
      paramLabel = "DISK",
      description =
          "Export this block device or file to the cluster as a whole. It must be blank or an array"
              + " member. Other commands can then refer to /dev/sdb of host h1 as h1:sdb. May be"
              + " repeated.")
  List<Path> disks = new ArrayList<>();

  @Option(
      names = "--remove-disk",
      paramLabel = "NAME",
      description = "Stop exporting a disk, such as sdb, that no running array uses.")
  List<String> removedDisks = new ArrayList<>();

  @Option(
      names = "--tls",
      description =
          "Has no effect on a new cluster, which always uses TLS. In a cluster that an earlier"
              + " release has created without TLS, take this host through its next pass towards"
              + " TLS, as upgrade does on hosts with systemd.")
  boolean tls;

  @Option(
      names = "--new-key",
      description =
          "Replace the cluster's key, after a host was stolen or the cluster file has leaked. Each"
              + " run takes this host through one of three passes, restarts its services, and prints"
              + " the next step. File systems stay mounted.")
  boolean newKey;

  @Option(
      names = "--erased",
      paramLabel = "HOST",
      split = ",",
      description =
          "Confirm that a host which is omitted from --hosts no longer has the cluster's key.")
  List<String> erased = new ArrayList<>();

  @Option(
      names = "--witness",
      description = "Run only ZooKeeper on this host, as the third vote for two storage hosts.")
  boolean witness;

  @Option(
      names = "--zookeeper",
      paramLabel = "HOST:PORT,...",
      description =
          "With --cluster: use this existing ensemble. A generated password protects the"
              + " cluster's entries.")
  Optional<String> zookeeper = Optional.empty();

  private Optional<ClusterDefinition> joined = Optional.empty();

  /** Returns the contents of the file given with {@code --join}, which can be a pipe. */
  ClusterDefinition joinedCluster() throws CommandException {
    if (joined.isEmpty()) {
      joined = Optional.of(ClusterDefinition.read(join.orElseThrow()));
    }
    return joined.get();
  }
}

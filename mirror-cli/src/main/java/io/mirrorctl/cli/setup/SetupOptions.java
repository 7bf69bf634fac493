package io.mirrorctl.cli.setup;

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
              + " ZooKeeper. To add, replace or remove a host, pass the new list on every host,"
              + " one at a time.")
  List<String> hosts = new ArrayList<>();

  @Option(
      names = "--join",
      paramLabel = "FILE",
      description = "Join a cluster, using a copy of its file /etc/mirrorctl/NAME.cluster.")
  Optional<Path> join = Optional.empty();

  @Option(
      names = "--disk",
      paramLabel = "DISK",
      description =
          "Export this block device or file to the cluster. It must be blank or an array"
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
          "Encrypt NBD connections and require certificates for them. Without it, local users,"
              + " containers and guests on the hosts have full access to the arrays. To turn TLS"
              + " on in a running cluster, run setup --tls on each host, one at a time, and then"
              + " once more on each. The cluster's own ZooKeeper always uses TLS.")
  boolean tls;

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
}

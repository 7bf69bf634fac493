package io.mirrorctl.cli.shutdown;

import io.mirrorctl.cli.command.base.Subcommand;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.setup.WitnessZooKeeper;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.node.answer.CommandFailure;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Collectors;

/**
 * The clusters to which a host belongs according to the files in {@code /etc/mirrorctl}.
 *
 * <p>Threading: one thread.
 */
public final class HostClusters {
  private static final System.Logger LOG = System.getLogger(HostClusters.class.getName());
  private static final String DIRECTORY = "/etc/mirrorctl";

  private record Source(long modified, Optional<ZooKeeperOptions> cluster) {}

  private final HostSystem host;
  private final Subcommand.Root root;
  private final Map<Path, Source> sources = new HashMap<>();

  public HostClusters(HostSystem host, Subcommand.Root root) {
    this.host = host;
    this.root = root;
  }

  /**
   * Returns the current clusters. Only files that have changed are read. A file that has become
   * invalid keeps its previous meaning, because its node keeps running with the previous settings.
   */
  public Set<ZooKeeperOptions> read() throws IOException {
    List<Path> files = files();
    sources.keySet().retainAll(files);
    for (Path file : files) {
      long modified = file.toFile().lastModified();
      Source known = sources.get(file);
      if (known == null || known.modified() != modified) {
        Optional<ZooKeeperOptions> cluster = known == null ? Optional.empty() : known.cluster();
        try {
          cluster =
              file.equals(host.path(HostSystem.SETUP_STATE))
                  ? WitnessZooKeeper.read(host)
                  : root.clusterOf(file);
        } catch (IOException e) {
          LOG.log(Level.WARNING, "a file is ignored: {0}", CommandFailure.of(e).text());
        }
        sources.put(file, new Source(modified, cluster));
      }
    }
    return sources.values().stream()
        .flatMap(source -> source.cluster().stream())
        .collect(Collectors.toUnmodifiableSet());
  }

  /**
   * Returns whether {@code setup} has made this host a witness, and no node has been added manually
   * since. The result reflects the last {@link #read}.
   */
  boolean isWitness() {
    return sources.entrySet().stream()
        .filter(source -> source.getValue().cluster().isPresent())
        .map(Map.Entry::getKey)
        .toList()
        .equals(List.of(host.path(HostSystem.SETUP_STATE)));
  }

  private List<Path> files() throws IOException {
    List<Path> files = new ArrayList<>();
    if (Files.isDirectory(host.path(DIRECTORY))) {
      try (DirectoryStream<Path> found =
          Files.newDirectoryStream(host.path(DIRECTORY), "{*.yaml,setup.json}")) {
        found.forEach(files::add);
      }
    }
    return files;
  }
}

package io.mirrorctl.cli.attach;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.base.Splitter;
import io.mirrorctl.attach.SnapshotRelease;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.node.daemon.SnapshotName;
import io.mirrorctl.node.daemon.VolumeCopy;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import picocli.CommandLine.ParseResult;

/** The steps of {@code attach VOLUME@NAME} that differ from those for an array. */
final class SnapshotAttach {
  private static final List<String> OPTIONS_OF_VOLUMES =
      List.of(
          "--at-boot",
          "--failover",
          "--start",
          "--address",
          "--shared",
          "--io-timeout",
          "--force",
          "--mkfs");
  private static final List<String> OPTIONS_OF_CONNECTIONS =
      List.of("--wait", "--disk-tls-ca", "--disk-tls-cert", "--disk-tls-key", "--disk-tls-dir");

  /** Creates the device for an export. */
  interface Starter {
    void start(AttachNodeList export) throws IOException, InterruptedException;
  }

  private final SnapshotName snapshot;

  /** The export, if this process is the supervisor for a command that has already opened it. */
  private final Optional<NbdUri> inherited;

  /**
   * Checks the command line.
   *
   * @throws IllegalArgumentException if an option does not apply to snapshots
   */
  SnapshotAttach(
      SnapshotName snapshot, ParseResult options, List<String> nbd, String mountOptions) {
    this.snapshot = snapshot;
    for (String option : OPTIONS_OF_VOLUMES) {
      refuseAsReadOnly(option, options.hasMatchedOption(option));
    }
    refuseAsReadOnly("-o rw", Splitter.on(',').splitToList(mountOptions).contains("rw"));
    for (String option : OPTIONS_OF_CONNECTIONS) {
      refuseAsLocal(option, options.hasMatchedOption(option));
    }
    inherited =
        nbd.stream()
            .filter(NbdUri::hasNbdScheme)
            .map(NbdUri::parse)
            .filter(uri ->
                options.hasMatchedOption("--foreground")
                    && uri.export().startsWith(snapshot.volume() + "@"))
            .findFirst();
    refuseAsLocal("--nbd", !nbd.isEmpty() && inherited.isEmpty());
  }

  private void refuseAsReadOnly(String option, boolean given) {
    checkArgument(
        !given,
        "%s does not apply to a snapshot, which is attached temporarily and never changes; omit it, or make a volume with mirrorctl create NAME --from %s",
        option,
        snapshot);
  }

  private static void refuseAsLocal(String option, boolean given) {
    checkArgument(
        !given,
        "%s does not apply to a snapshot, which only the running node of this host can serve; omit it, and use a host that has a node",
        option);
  }

  /** Opens the snapshot on the node, and closes it again if no device is created. */
  void run(NodeClient node, Starter starter) throws IOException, InterruptedException {
    NbdUri export =
        inherited.isPresent()
            ? inherited.get()
            : NbdUri.parse(node.call(new VolumeCopy.Attach(snapshot)).url());
    try {
      starter.start(new AttachNodeList(List.of(export), NbdClientTls.DEFAULT));
    } catch (IOException e) {
      SnapshotRelease.closeExport(export, Env.system());
      throw e;
    }
  }
}

package io.mirrorctl.node.daemon.arrays;

import io.mirrorctl.cluster.reconcile.DesiredArray;
import io.mirrorctl.cluster.reconcile.DesiredArray.MissingDisks;
import io.mirrorctl.cluster.reconcile.DesiredArray.Settings;
import io.mirrorctl.cluster.reconcile.DesiredArray.Source;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.WantedArray;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.stream.Stream;

/** Conversions from a node's options, configuration and commands to {@link DesiredArray}. */
public final class DesiredArrays {
  private DesiredArrays() {}

  /** Returns the arrays of {@code --assemble}, followed by those of the configuration file. */
  public static List<DesiredArray> atStartup(
      List<NodeRequest.Assemble> fromCommandLine, ScanConfig config) {
    return Stream.concat(
            fromCommandLine.stream().map(request -> fromCommandLine(request, config)),
            config.arrays().stream().map(DesiredArrays::configured))
        .toList();
  }

  /** The command line cannot forbid a degraded restart, so the file's {@code run: false} holds. */
  private static DesiredArray fromCommandLine(NodeRequest.Assemble request, ScanConfig config) {
    boolean requiresAllDisks =
        config.arrays().stream()
            .anyMatch(one -> one.name().equals(request.array()) && one.requiresAllDisks());
    return new DesiredArray(
        request.array(),
        Source.COMMAND_LINE,
        Optional.empty(),
        request.disks(),
        new Settings(
            request.readOnly(),
            request.coherent(),
            requiresAllDisks ? MissingDisks.WAIT : MissingDisks.START_IF_PROVEN));
  }

  private static DesiredArray configured(WantedArray array) {
    MissingDisks missingDisks;
    if (array.run()) {
      missingDisks = MissingDisks.START;
    } else {
      missingDisks = array.requiresAllDisks() ? MissingDisks.WAIT : MissingDisks.START_IF_PROVEN;
    }
    return new DesiredArray(
        array.name(),
        Source.CONFIGURATION,
        array.uuid(),
        array.disks(),
        new Settings(array.readOnly(), array.coherent(), missingDisks));
  }

  static DesiredArray commanded(NodeRequest.Assemble request, Optional<UUID> uuid) {
    return new DesiredArray(
        request.array(),
        Source.COMMAND,
        uuid,
        request.disks(),
        new Settings(request.readOnly(), request.coherent()));
  }
}

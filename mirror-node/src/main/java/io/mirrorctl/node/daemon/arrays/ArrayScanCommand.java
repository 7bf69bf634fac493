package io.mirrorctl.node.daemon.arrays;

import static java.util.stream.Collectors.toMap;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.node.daemon.DiskScanResult;
import io.mirrorctl.node.daemon.DiskScanResult.Outcome;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.disks.AutoAssemblyDecision;
import io.mirrorctl.node.daemon.disks.AutoAssemblyDecision.Verdict;
import io.mirrorctl.node.daemon.disks.DiskCatalog;
import io.mirrorctl.node.daemon.disks.DiskSearchPatterns;
import io.mirrorctl.node.daemon.disks.MemberDiskScanner;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.stream.IntStream;
import org.jspecify.annotations.Nullable;

/**
 * The command {@code assemble --scan}, which makes one attempt to start each configured array. If
 * no array is configured, it starts the arrays that it finds on the node's disks.
 *
 * <p>Threading: any thread. Arrays that have no disk in common start concurrently.
 *
 * @param node the name of this node
 */
public record ArrayScanCommand(
    String node,
    ScanConfig config,
    DiskCatalog catalog,
    AutoAssemblyDecision.ScanningNode scanningNode,
    RunningArrayRegistry arrays,
    Env env) {

  /** Scans the disks, and waits until every start has succeeded or failed. */
  public DiskScanResult run() throws IOException, InterruptedException {
    if (!catalog.scanner().hasPatterns() && config.arrays().isEmpty()) {
      throw ArrayException.failed(
          "node %s has no disk locations configured; start it with --config FILE, where the file has a disks: or arrays: entry"
              .formatted(node));
    }
    Map<String, UUID> running =
        arrays.all().stream().collect(toMap(RunningArray::name, RunningArray::uuid));
    MemberDiskScanner.Result scan =
        catalog.scan(
            config.arrays().stream()
                .flatMap(array -> array.uuid().stream())
                .filter(uuid -> !running.containsValue(uuid))
                .toList());
    List<AutoAssemblyDecision> decisions =
        config.arrays().isEmpty()
            ? AutoAssemblyDecision.forDiscoveredArrays(scan, running, scanningNode)
            : AutoAssemblyDecision.forConfiguredArrays(config.arrays(), scan, running);
    List<CompletableFuture<DiskScanResult.Entry>> starts = new ArrayList<>();
    for (AutoAssemblyDecision decision : decisions) {
      // Of two names for one array, the configuration's order must choose, and not a race.
      CompletableFuture<?>[] earlier =
          IntStream.range(0, starts.size())
              .filter(i -> haveCommonDisk(decisions.get(i), decision))
              .mapToObj(starts::get)
              .toArray(CompletableFuture<?>[]::new);
      starts.add(
          CompletableFuture.allOf(earlier)
              .thenCompose(_ -> Await.start(env.ioOrHere(), () -> execute(decision))));
    }
    List<DiskScanResult.Entry> entries = new ArrayList<>();
    for (CompletableFuture<DiskScanResult.Entry> start : starts) {
      entries.add(Await.interruptibly(start, "starting the scanned arrays"));
    }
    return new DiskScanResult(scan.probedCount(), entries, scan.exclusions());
  }

  private static boolean haveCommonDisk(AutoAssemblyDecision first, AutoAssemblyDecision second) {
    return first.verdict() instanceof Verdict.Start(NodeRequest.Assemble one)
        && second.verdict() instanceof Verdict.Start(NodeRequest.Assemble other)
        && one.disks().stream().anyMatch(disk -> DiskSearchPatterns.isAmong(disk, other.disks()));
  }

  private DiskScanResult.Entry execute(AutoAssemblyDecision decision)
      throws InterruptedIOException {
    return switch (decision.verdict()) {
      case Verdict.Running _ -> entry(decision, decision.uuid(), Outcome.RUNNING, null);
      case Verdict.Missing(String reason) ->
          entry(decision, decision.uuid(), Outcome.FAILED, reason);
      case Verdict.Foreign(String reason) ->
          entry(decision, decision.uuid(), Outcome.FOREIGN, reason);
      case Verdict.Start(NodeRequest.Assemble request) -> start(decision, request);
    };
  }

  private DiskScanResult.Entry start(AutoAssemblyDecision decision, NodeRequest.Assemble request)
      throws InterruptedIOException {
    try {
      UUID uuid =
          arrays.assemble(withDeclaredSettings(request, decision.uuid()), decision.uuid()).uuid();
      return entry(decision, Optional.of(uuid), Outcome.ASSEMBLED, null);
    } catch (IOException e) {
      // The reconciler may have started the array since the scan.
      return arrays
          .state(decision.name())
          .running()
          .map(RunningArray::uuid)
          .filter(uuid -> decision.uuid().orElse(uuid).equals(uuid))
          .map(uuid -> entry(decision, Optional.of(uuid), Outcome.RUNNING, null))
          .orElseGet(
              () -> entry(decision, decision.uuid(), Outcome.FAILED, NotRunningArray.describe(e)));
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw (InterruptedIOException) new InterruptedIOException("interrupted").initCause(e);
    }
  }

  /** Applies the settings of a remembered array, which its disks do not record. */
  private NodeRequest.Assemble withDeclaredSettings(
      NodeRequest.Assemble request, Optional<UUID> uuid) {
    return arrays.table().stream()
        .flatMap(entry -> entry.declaration().stream())
        .filter(declared -> config.arrays().isEmpty() && declared.uuid().equals(uuid))
        .findFirst()
        .map(declared ->
            request
                .withReadOnly(declared.settings().readOnly())
                .withCoherent(declared.settings().coherent()))
        .orElse(request);
  }

  private static DiskScanResult.Entry entry(
      AutoAssemblyDecision decision,
      Optional<UUID> uuid,
      Outcome outcome,
      @Nullable String reason) {
    return new DiskScanResult.Entry(
        decision.name(), uuid.map(MdUuid::format), outcome, Optional.ofNullable(reason));
  }
}

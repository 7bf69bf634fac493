package io.mirrorctl.node.daemon.disks;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.env.HostName;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.node.daemon.ArrayNameValidator;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.WantedArray;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.stream.Stream;

/**
 * A decision on whether to assemble an array automatically, based on the disks that a scan found.
 * Making the decision has no side effects: no disk is read and no array is started.
 *
 * @param name the name of the array on this node
 * @param uuid the array's UUID, if it was found or is configured
 */
public record AutoAssemblyDecision(String name, Optional<UUID> uuid, Verdict verdict) {

  /** The action to take. */
  public sealed interface Verdict {
    /** The array should be assembled, although the assembly might still be refused. */
    record Start(NodeRequest.Assemble request) implements Verdict {}

    /** The array is already running on this node. */
    record Running() implements Verdict {}

    /** The node should run the array but cannot assemble it. */
    record Missing(String reason) implements Verdict {}

    /** This node must not assemble the array without an explicit request. */
    record Foreign(String reason) implements Verdict {}
  }

  /**
   * The node that scans for arrays.
   *
   * @param cluster the cluster to which the node belongs
   * @param host the host name; if an array was created on this host, the array name in its
   *     superblocks starts with the host name
   */
  public record ScanningNode(Optional<String> cluster, String host) {}

  /** Returns the decisions for the configured arrays, in configuration order. */
  public static List<AutoAssemblyDecision> forConfiguredArrays(
      Collection<WantedArray> wanted, MemberDiskScanner.Result scan, Map<String, UUID> running) {
    List<AutoAssemblyDecision> decisions = new ArrayList<>();
    for (WantedArray array : wanted) {
      boolean runs =
          running.containsKey(array.name())
              || array.uuid().filter(running::containsValue).isPresent();
      Optional<UUID> uuid = array.uuid().or(() -> Optional.ofNullable(running.get(array.name())));
      decisions.add(
          new AutoAssemblyDecision(
              array.name(), uuid, runs ? new Verdict.Running() : start(array, scan)));
    }
    return decisions;
  }

  private static Verdict start(WantedArray array, MemberDiskScanner.Result scan) {
    if (array.uuid().isEmpty()) {
      return start(array, array.disks());
    }
    List<String> members = new ScannedDiskSet(scan.members()).ofArray(array.uuid().get()).names();
    return members.isEmpty()
        ? new Verdict.Missing(notFoundReason(array.uuid().get(), scan))
        : start(array, members);
  }

  /** Explains that a scan has found no member of an array. */
  static String notFoundReason(UUID array, MemberDiskScanner.Result scan) {
    return "%s is a member of %s%s"
        .formatted(
            scan.probedCount() == 0
                ? "no block device of this host"
                : "none of the %d scanned disks, and no block device of this host,"
                    .formatted(scan.probedCount()),
            MdUuid.format(array),
            scan.exclusions().isEmpty()
                ? ""
                : "; left out: " + String.join("; ", scan.exclusions()));
  }

  private static Verdict start(WantedArray array, List<String> disks) {
    return new Verdict.Start(
        NodeRequest.Assemble.of(array.name(), disks)
            .withRun(array.run())
            .withReadOnly(array.readOnly())
            .withCoherent(array.coherent()));
  }

  /**
   * Returns a decision for each array that has at least one disk in the scan result, in the order
   * of the disks.
   */
  public static List<AutoAssemblyDecision> forDiscoveredArrays(
      MemberDiskScanner.Result scan, Map<String, UUID> running, ScanningNode node) {
    var all = new ScannedDiskSet(scan.members());
    Map<UUID, String> names = new HashMap<>();
    running.forEach((name, uuid) -> names.put(uuid, name));
    List<AutoAssemblyDecision> decisions =
        all.arrays().stream()
            .map(uuid ->
                names.containsKey(uuid)
                    ? new AutoAssemblyDecision(
                        names.get(uuid), Optional.of(uuid), new Verdict.Running())
                    : of(all.ofArray(uuid), node))
            .toList();
    return decisions.stream()
        .map(decision -> decision.rejectIfNameIsAmbiguous(decisions, running))
        .toList();
  }

  /**
   * Returns the decision for one array. The most recent superblock is authoritative, regardless of
   * which disk was found first.
   */
  private static AutoAssemblyDecision of(ScannedDiskSet members, ScanningNode node) {
    MemberDiskScanner.FoundMember freshest =
        Collections.max(
            members.list(), Comparator.comparingLong(found -> found.superblock().events()));
    return new AutoAssemblyDecision(
        freshest.arrayName(),
        Optional.of(freshest.array()),
        verdict(freshest, members.names(), node));
  }

  /**
   * Rejects this array if another array has the same name. Neither array is assembled, because the
   * choice would depend on the arbitrary order of the scan.
   */
  private AutoAssemblyDecision rejectIfNameIsAmbiguous(
      List<AutoAssemblyDecision> all, Map<String, UUID> running) {
    if (!(verdict instanceof Verdict.Start(NodeRequest.Assemble request))) {
      return this;
    }
    List<String> others =
        Stream.concat(
                Optional.ofNullable(running.get(name)).stream(),
                all.stream()
                    .filter(other -> !other.uuid().equals(uuid) && other.name().equals(name))
                    .filter(other -> other.verdict() instanceof Verdict.Start)
                    .flatMap(other -> other.uuid().stream()))
            .map(MdUuid::format)
            .toList();
    return others.isEmpty()
        ? this
        : new AutoAssemblyDecision(
            name,
            uuid,
            new Verdict.Missing(
                ("another array has the same name: %s; select one with %s, or by its"
                        + " uuid in the configuration file")
                    .formatted(
                        String.join(", ", others),
                        assembleCommand(
                            running.containsKey(name) ? "OTHER-NAME" : name, request.disks()))));
  }

  private static String assembleCommand(String name, List<String> disks) {
    return "mirrorctl assemble %s %s"
        .formatted(
            name,
            disks.stream()
                .map(PersistentDeviceNameResolver.HOST::preferredName)
                .map(ShellQuoter::quote)
                .collect(joining(" ")));
  }

  private static Verdict verdict(
      MemberDiskScanner.FoundMember freshest, List<String> disks, ScanningNode node) {
    String name = freshest.arrayName();
    Optional<Verdict> foreign =
        freshest.kind() == BitmapKind.CLUSTERED
            ? rejectIfOtherCluster(freshest, node)
            : rejectIfOtherHost(freshest, disks, node);
    if (foreign.isPresent()) {
      return foreign.get();
    }
    if (!ArrayNameValidator.isValid(name)) {
      return new Verdict.Missing(
          "the name in its superblocks is not a valid array name; list the array by its"
              + " uuid in the configuration file and name it there");
    }
    return new Verdict.Start(NodeRequest.Assemble.of(name, disks));
  }

  private static Optional<Verdict> rejectIfOtherCluster(
      MemberDiskScanner.FoundMember member, ScanningNode node) {
    String cluster = member.cluster().isEmpty() ? "a cluster" : "cluster " + member.cluster();
    if (node.cluster().isEmpty()) {
      return foreign(
          "the array belongs to %s, but this node is not in a cluster".formatted(cluster));
    }
    return member.cluster().isEmpty() || member.cluster().equals(node.cluster().get())
        ? Optional.empty()
        : foreign(
            "the array belongs to %s, but this node belongs to cluster %s"
                .formatted(cluster, node.cluster().get()));
  }

  /**
   * Rejects an array that was created on another host. Another host that shares the disks could be
   * using the array without leaving any sign of that on the disks.
   */
  private static Optional<Verdict> rejectIfOtherHost(
      MemberDiskScanner.FoundMember member, List<String> disks, ScanningNode node) {
    String full = member.superblock().setName();
    String host = full.substring(0, Math.max(0, full.indexOf(':')));
    if (HostName.matches(host, node.host())) {
      return Optional.empty();
    }
    String name = member.arrayName();
    return foreign(
        ("%s, which may be using it; if the array belongs to this node, start it with"
                + " %s, or list it by its uuid in the configuration file")
            .formatted(
                host.isEmpty()
                    ? "its superblocks do not record on which host it was created"
                    : "it was created on host " + host,
                assembleCommand(ArrayNameValidator.isValid(name) ? name : "NAME", disks)));
  }

  private static Optional<Verdict> foreign(String reason) {
    return Optional.of(new Verdict.Foreign(reason));
  }
}

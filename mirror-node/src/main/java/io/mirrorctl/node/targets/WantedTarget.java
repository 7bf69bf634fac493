package io.mirrorctl.node.targets;

import static java.util.stream.Collectors.toSet;

import io.mirrorctl.node.answer.CommandFailure;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * A target as defined in the node's configuration, with all its LUNs and initiators.
 *
 * @param mode the multipath mode if all heads of the cluster serve the target concurrently; empty
 *     if one head at a time serves the target
 * @param luns the LUNs, each in the form of a map command
 * @param initiators the initiators, each in the form of an allow command
 */
public record WantedTarget(
    String name,
    Optional<IscsiTargetMultipathMode> mode,
    List<TargetChangeRequest.Map> luns,
    List<TargetChangeRequest.Allow> initiators) {
  public WantedTarget {
    luns = List.copyOf(luns);
    initiators = List.copyOf(initiators);
  }

  /** Creates a failover target, which only one node serves at a time. */
  public WantedTarget(
      String name, List<TargetChangeRequest.Map> luns, List<TargetChangeRequest.Allow> initiators) {
    this(name, Optional.empty(), luns, initiators);
  }

  /** Checks the CHAP secret files, and returns one sentence for each problem found. */
  public List<String> secretFileProblems() {
    List<String> problems = new ArrayList<>();
    for (TargetChangeRequest.Allow initiator : initiators) {
      try {
        var _ = ChapSecretReader.of(TargetRecord.Initiator.of(initiator));
      } catch (IOException e) {
        problems.add(
            "%s cannot log in: %s".formatted(initiator.initiator(), CommandFailure.of(e).text()));
      }
    }
    return problems;
  }

  /** Returns whether a stored target already has exactly these settings. */
  boolean matches(TargetRecord target) {
    return name.equals(target.name())
        && mode.equals(target.mode())
        && luns.size() == target.luns().size()
        && target.luns().stream().allMatch(lun -> luns.stream().anyMatch(lun::matches))
        && target.initiators().stream()
            .map(TargetRecord.Initiator::withoutGenerated)
            .collect(toSet())
            .equals(initiators.stream().map(TargetRecord.Initiator::of).collect(toSet()));
  }
}

package io.mirrorctl.node.targets;

import static java.util.stream.Collectors.toSet;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.node.answer.Failure;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;

/**
 * A target that the node's configuration names, with all its LUNs and initiators.
 *
 * @param mode how all heads of the cluster serve it together; empty if one at a time does
 * @param luns as if each had been mapped by a command
 * @param initiators as if each had been allowed by a command
 */
public record WantedTarget(
    String name,
    Optional<TargetMode> mode,
    List<TargetChange.Map> luns,
    List<TargetChange.Allow> initiators) {
  public WantedTarget {
    luns = ImmutableList.copyOf(luns);
    initiators = ImmutableList.copyOf(initiators);
  }

  /** One that one node at a time serves. */
  public WantedTarget(
      String name, List<TargetChange.Map> luns, List<TargetChange.Allow> initiators) {
    this(name, Optional.empty(), luns, initiators);
  }

  /** What is wrong with the files of CHAP secrets as they are now: a sentence for each. */
  public List<String> wrongSecrets() {
    List<String> wrong = new ArrayList<>();
    for (TargetChange.Allow initiator : initiators) {
      try {
        var _ = ChapSecret.of(TargetRecord.Initiator.of(initiator));
      } catch (IOException e) {
        wrong.add("%s cannot log in: %s".formatted(initiator.initiator(), Failure.of(e).text()));
      }
    }
    return wrong;
  }

  /** Whether a stored target already has exactly these settings. */
  boolean matches(TargetRecord target) {
    return name.equals(target.name())
        && mode.equals(target.mode())
        && luns.size() == target.luns().size()
        && target.luns().stream().allMatch(lun -> luns.stream().anyMatch(lun::isWhat))
        && Set.copyOf(target.initiators())
            .equals(initiators.stream().map(TargetRecord.Initiator::of).collect(toSet()));
  }
}

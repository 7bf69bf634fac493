package io.mirrorctl.node.targets;

import io.mirrorctl.core.block.ShellQuoter;
import java.util.List;
import java.util.Optional;

/** Finds the initiators that an upgrade would lock out, because they log in without CHAP. */
public final class InitiatorsWithoutSecret {
  private InitiatorsWithoutSecret() {}

  /**
   * Names those initiators, with a remedy that release 0.6 supports.
   *
   * @param targets the targets that a running node of any release reports
   */
  public static Optional<String> objection(List<TargetStatus> targets) {
    List<String> entries =
        targets.stream()
            .flatMap(target ->
                target.initiators().stream()
                    .filter(initiator -> initiator.chap().equals("none"))
                    .map(initiator -> target.iqn() + " " + ShellQuoter.quote(initiator.name())))
            .toList();
    if (entries.isEmpty()) {
      return Optional.empty();
    }
    String[] names = (entries.size() == 1 ? entries.getFirst() : "TARGET INITIATOR").split(" ", 2);
    return Optional.of(
        ("these iSCSI initiators log in without CHAP, which this release refuses: %s. For each,"
                + " write a secret of 12 to 16 characters to a file with mode 600 on every node,"
                + " configure it on the initiator, and run mirrorctl target allow %s %s --chap-user"
                + " USER --chap-secret-file FILE; if node.yaml lists the initiator, add chap-user"
                + " and chap-secret-file there too. Remove an unused entry with mirrorctl target deny")
            .formatted(String.join(", ", entries), names[0], names[1]));
  }
}

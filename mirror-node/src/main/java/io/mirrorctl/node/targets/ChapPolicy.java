package io.mirrorctl.node.targets;

import io.mirrorctl.core.env.Await;
import java.io.IOException;
import java.util.List;
import java.util.random.RandomGenerator;

/**
 * The rules by which a node treats initiators for which the operator has given no CHAP secret.
 *
 * @param insecure whether such an initiator may log in by its name alone
 * @param earlierNodes returns the nodes whose release cannot read a generated secret
 */
public record ChapPolicy(boolean insecure, Await.Task<List<String>> earlierNodes) {
  static final ChapPolicy DEFAULT = new ChapPolicy(false, List::of);

  /** Returns whether the entry admits no login, because it lacks a secret. */
  boolean locksOut(TargetRecord.Initiator entry) {
    return !insecure && !entry.hasSecret();
  }

  /**
   * Returns an entry with a new secret.
   *
   * @throws IOException if a node of an earlier release remains, which could no longer load the
   *     target
   */
  TargetRecord.Initiator generate(String initiator, RandomGenerator random) throws IOException {
    List<String> earlier = earlierNodes.run();
    if (!earlier.isEmpty()) {
      throw TargetOperations.refused(
          ("no CHAP secret was generated, because these nodes run a release that cannot read it:"
                  + " %s; upgrade and start them, remove one that is gone with mirrorctl eject, or"
                  + " repeat the command with --chap-user and --chap-secret-file")
              .formatted(String.join(", ", earlier)));
    }
    return TargetRecord.Initiator.of(initiator, GeneratedSecret.generate(random));
  }
}

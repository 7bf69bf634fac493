package io.mirrorctl.core.array.internal.assembly;

import java.util.List;

/** A notice for the operator about the disks from which an array was started. */
public sealed interface AssemblyNotice {
  /** Returns the human-readable form of the notice. */
  String text();

  /**
   * A disk is not used, because it cannot be read or is not a member of the array.
   *
   * @param reason a sentence that names the disk and says why it is not used
   */
  record Excluded(String reason) implements AssemblyNotice {
    @Override
    public String text() {
      return "left out: " + reason;
    }
  }

  /** A disk of the array starts as a faulty member, for example because it is stale. */
  record FaultyMember(String disk, String cause) implements AssemblyNotice {
    @Override
    public String text() {
      return disk + ": " + cause;
    }
  }

  /** The array starts degraded. */
  record StartedWithout(List<MissingMember> missing) implements AssemblyNotice {
    @Override
    public String text() {
      return "started without " + MissingMember.describe(missing);
    }
  }

  /** The disk that was replacing the member in a role is missing. */
  record ReplacementMissing(int role) implements AssemblyNotice {
    @Override
    public String text() {
      return "role %d: the replacement disk is missing, so the original member stays in use"
          .formatted(role);
    }
  }

  /** Any other notice. It applies for as long as the array runs. */
  record Remark(String text) implements AssemblyNotice {}

  /** Returns the reasons of the {@link Excluded} notices among the given ones. */
  static List<String> exclusionReasons(List<AssemblyNotice> notices) {
    return notices.stream()
        .filter(Excluded.class::isInstance)
        .map(notice -> ((Excluded) notice).reason())
        .toList();
  }
}

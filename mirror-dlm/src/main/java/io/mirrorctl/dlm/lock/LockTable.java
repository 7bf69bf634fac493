package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.Api;
import io.mirrorctl.dlm.store.Bytes;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.Set;

/**
 * A snapshot of the locks in a lockspace, read one resource at a time, for the commands {@code
 * locks} and {@code why}.
 */
@Api
public record LockTable(LockspaceView view, List<Resource> resources) {
  public LockTable {
    resources = List.copyOf(resources);
  }

  /** One resource: its holders, and its waiters in queue order. */
  public record Resource(String name, ValueBlock value, List<Held> held, List<Waiting> waiting) {
    public Resource {
      held = List.copyOf(held);
      waiting = List.copyOf(waiting);
    }
  }

  /**
   * A mode that an owner holds. The owner might also be waiting to convert the lock to another
   * mode.
   *
   * @param since the time of the owner's request, or the time of the grant if the request had to
   *     wait. The time comes from the clock of the node that committed the change
   */
  public record Held(LockOwner owner, LockMode mode, Instant since, Bytes note) {}

  /**
   * A waiting request.
   *
   * @param held the mode that is held, if the request is a conversion
   * @param since the time of the request, according to the clock of the owner's node
   * @param behind the owners that hold an incompatible mode, and the owners that are ahead in the
   *     queue
   */
  public record Waiting(
      LockOwner owner,
      Optional<LockMode> held,
      LockMode wanted,
      Instant since,
      Set<LockOwner> behind) {
    public Waiting {
      behind = Set.copyOf(behind);
    }
  }
}

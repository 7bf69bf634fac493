package io.mirrorctl.nbd;

import java.io.IOException;
import java.time.Duration;
import java.util.Optional;
import java.util.UUID;
import java.util.function.Function;
import java.util.function.Predicate;

/**
 * Lets one attached client at a time have an array, on whichever node it comes to, and remembers
 * the last client: a client that returns after another one has written counts on old data.
 *
 * <p>Threading: one call at a time.
 */
public interface AttachLock {
  /** Part of each refusal of a client that is never let in again; hosts go by it. */
  String FOR_GOOD = "detach it with --force, and attach it again";

  /**
   * A host that has an array attached.
   *
   * @param id one of its own for each attachment; those of one host begin with the same half
   */
  record Client(UUID id, String name) {

    boolean isOfHostOf(Client other) {
      return id.getMostSignificantBits() == other.id.getMostSignificantBits();
    }
  }

  /**
   * The client that had an array last, and whether it may come back.
   *
   * @param number above 0 until the host has detached the array; another one at each admission
   */
  record Claim(Client holder, long number) {
    private static final UUID NOBODY = new UUID(0, 0);

    /** Nobody had it. */
    public static final Claim NONE = new Claim(new Client(NOBODY, ""), 0);

    /** The last holder is recorded elsewhere: a client that returns may have missed others. */
    public static final Claim ELSEWHERE = new Claim(new Client(new UUID(0, 1), "another host"), -1);

    boolean isOfNobody() {
      return holder.id().equals(NOBODY);
    }

    /** Whether its holder does not come back. */
    public boolean wasGivenUp() {
      return number < 0;
    }

    /** Whether its holder has not detached the array. */
    public boolean stands() {
      return number > 0;
    }

    /** The claim of a client that is let in now. */
    public Claim next(Client client) {
      return new Claim(client, Math.abs(number) + 1);
    }

    /** The same, whose holder does not come back. */
    public Claim detached() {
      return new Claim(holder, -Math.abs(number));
    }

    /**
     * Why a client cannot have the array now that its holder has no connection; empty if it can.
     *
     * @param returns whether the client has written before, and counts on that
     * @param standing returns why a claim still keeps other hosts out, or that it does not
     */
    public Optional<String> obstacle(
        Client client, boolean returns, Function<Claim, Optional<String>> standing) {
      if (holder.id().equals(client.id())) {
        return Optional.empty();
      }
      if (returns) {
        return Optional.of(
            isOfNobody()
                ? "the cluster does not know who had it attached, because the array or ZooKeeper's data was recreated. Unwritten data will be lost, so save open files elsewhere; then "
                    + FOR_GOOD
                : "%s has had it attached since, so unwritten data is stale and will be lost. Save open files elsewhere; then %s"
                    .formatted(holder.name(), FOR_GOOD));
      }
      return stands() && !holder.isOfHostOf(client) ? standing.apply(this) : Optional.empty();
    }
  }

  /**
   * Takes it for a client.
   *
   * @param returns whether the client has written before, and counts on that
   * @param patience how long to wait for another client, or for its node to die
   * @param standing returns why the claim of a host without a connection still keeps others out, or
   *     that it does not
   * @param wanted runs while another node waits for it, until it is released: again and again, on a
   *     thread that it may keep
   * @return why it cannot have it; empty if it has it now
   */
  Optional<String> take(
      Client client,
      boolean returns,
      Duration patience,
      Function<Claim, Optional<String>> standing,
      Runnable wanted)
      throws InterruptedException;

  /**
   * No request of the client is under way here any more. Does not wait.
   *
   * @param detached whether the client does not come back
   */
  void release(boolean detached);

  /** The last holder's claim; may be called at any time. */
  Claim last() throws IOException;

  /**
   * For a device that only this process uses; the last client is forgotten when the process ends.
   * Another node that gets the device later does not know that client either, so the device has to
   * be detached first.
   */
  static AttachLock ofThisProcess() {
    return ofThisProcess(Claim.NONE, _ -> true);
  }

  /**
   * The same, but the caller can supply the last claim.
   *
   * @param before the claim that stood last
   * @param keep called with each new claim: before its client is let in, and when it is released;
   *     returns false if the claim will be forgotten, and then only the last client is let in
   */
  static AttachLock ofThisProcess(Claim before, Predicate<Claim> keep) {
    return new AttachLock() {
      private volatile Claim last = before;

      @Override
      public Optional<String> take(
          Client client,
          boolean returns,
          Duration patience,
          Function<Claim, Optional<String>> standing,
          Runnable wanted) {
        // that may only be forgotten
        Optional<String> obstacle =
            last.isOfNobody() ? Optional.empty() : last.obstacle(client, returns, standing);
        if (obstacle.isEmpty()) {
          Claim next = last.next(client);
          if (!keep.test(next) && !last.holder().id().equals(client.id())) {
            return Optional.of("the node cannot write down who has it attached; see its log");
          }
          last = next;
        }
        return obstacle;
      }

      @Override
      public void release(boolean detached) {
        if (detached) {
          last = last.detached();
          boolean _ = keep.test(last);
        }
      }

      @Override
      public Claim last() {
        return last;
      }
    };
  }
}

package io.mirrorctl.core.array.internal.ownership;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.member.Leg;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.membership.MemberChanges;
import io.mirrorctl.core.array.internal.metadata.ExpectedDisks;
import io.mirrorctl.core.array.internal.metadata.MetadataAreas;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.ClaimArea;
import io.mirrorctl.core.format.ClaimBlock;
import io.mirrorctl.core.format.ClaimOwner;
import io.mirrorctl.core.format.ClaimRead;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.jspecify.annotations.Nullable;

/**
 * Records on the members themselves which nodes use the array, for nodes that the cluster does not
 * reach: nodes of another ensemble, and nodes that have the array for themselves
 * (docs/reference/formats.md, decision 8).
 *
 * <p>A claim that cannot be written is no reason to fail a member: it protects from an operator's
 * mistake, and not the array's data from a failing disk.
 *
 * <p>Not covered: two owners that both finish looking before either writes, which is found at the
 * next beat; what an inactive owner had sent before its array was taken, and sends until it looks;
 * a node that starts from copies of the disks while no other node uses the array; members with
 * sectors larger than 4096 bytes, or without room; spares, as one that hangs must not delay a
 * takeover.
 *
 * <p>Threading: {@link #take}, {@link #begin} and {@link #release} one after the other, the rest at
 * any time.
 */
public final class OwnershipClaims {
  private static final System.Logger LOG = System.getLogger(OwnershipClaims.class.getName());

  /** How often a node says that it lives. */
  static final int INTERVAL_MILLIS = 2000;

  /** The same for a while when somebody waits for that. */
  private static final int SHORT_MILLIS = 200;

  /** As long as a member's time-out: what hangs longer is not waited for. */
  private static final Duration LAST_BEATS = Duration.ofSeconds(30);

  private final MemberChanges members;
  private final MetadataAreas areas;
  private final ExpectedDisks expected;
  private final UUID array;
  private final int slot;
  private final ClusterPort.Claimant claimant;
  private final ClaimOwner owner;
  private final Env env;
  private final ClaimWatch watch;
  private final AtomicLong counter = new AtomicLong();

  /** Members that carry this node's block: a cluster that overwrites it takes the array away. */
  private final Set<Member> marked = ConcurrentHashMap.newKeySet();

  private final Set<Member> failing = ConcurrentHashMap.newKeySet();

  /** Guarded by this. */
  private final List<CompletableFuture<Void>> underWay = new ArrayList<>();

  private final Set<Member> busy = ConcurrentHashMap.newKeySet();
  private @Nullable ScheduledFuture<?> ticks;
  private boolean ended;
  private boolean taken;
  private volatile boolean overruled;

  /** Where the blocks of a member are. */
  private record Place(Leg leg, ClaimArea area) {
    Member member() {
      return leg.member();
    }

    List<ClaimRead> read() throws IOException {
      return area.read(member().device());
    }

    void write(ClaimBlock block, Set<WriteOption> options) throws IOException {
      area.write(member().device(), block, options);
    }
  }

  /** A claim of somebody else. */
  private record Found(Place place, int slot, ClaimRead read, ClaimWatch.Sight sight) {}

  /**
   * @param claimant notified once, with the reason, when another owner has the array too: nothing
   *     may be written from then on
   */
  public OwnershipClaims(
      UUID uuid,
      MemberChanges members,
      MetadataAreas areas,
      ExpectedDisks expected,
      ClusterPort cluster,
      Env env,
      ClusterPort.Claimant claimant) {
    this.members = members;
    this.areas = areas;
    this.expected = expected;
    this.array = uuid;
    this.slot = cluster.slot();
    this.claimant = claimant;
    this.owner = claimant.owner();
    this.env = env;
    this.watch = new ClaimWatch(array, owner, env::millis);
  }

  /** Whether somebody else has taken the array: its members must be left as they are. */
  public boolean isOverruled() {
    return overruled;
  }

  /**
   * Looks whether somebody else has the array in use, and writes durably on all members that this
   * node has: before it writes anything else.
   *
   * @param alone no other node of the own ensemble has it in use, so what else its claims say is
   *     left from nodes that died
   * @param force to take it from an inactive owner
   * @return what is worth saying about it
   * @throws ArrayException if it is not this node's to take; nothing was changed
   */
  public List<String> take(boolean alone, boolean force) throws IOException {
    List<Place> places = places();
    if (places.stream().noneMatch(place -> place.leg().receives())) {
      return List.of(
          "its members have no room for an ownership record, so nothing prevents a node"
              + " outside this cluster's ZooKeeper ensemble from using them too");
    }
    List<String> notices = new ArrayList<>();
    for (Found silent : foreign(places)) {
      if (!silent.place().leg().receives()) {
        continue; // it holds nothing of the array, and its claim may be long stale
      }
      if (alone && !force) {
        throw ArrayException.refused(silenceText(silent))
            .withRemedy(ArrayException.Remedy.OPERATOR);
      }
      notices.add("taken from %s, which has stopped renewing its claim".formatted(who(silent)));
    }
    Optional<Found> other = rival(look(places));
    if (other.isEmpty()) {
      taken = true;
      other = mark(places, alone);
      if (other.isEmpty()) {
        other = rival(look(places));
      }
    }
    if (other.isPresent()) {
      release();
      throw ArrayException.refused(livingText(other.get()))
          .withRemedy(ArrayException.Remedy.OPERATOR);
    }
    return notices;
  }

  /** An owner that came at the same time; each of the two sees the other. */
  private static Optional<Found> rival(List<Found> found) {
    return found.stream()
        .filter(one -> !one.place().leg().isFaulty())
        .filter(one -> one.sight() != ClaimWatch.Sight.SILENT)
        .findFirst();
  }

  /** Other ensembles' claims, once it is known that their owners are silent. */
  private List<Found> foreign(List<Place> places) throws IOException {
    while (true) {
      List<Found> found = look(places);
      for (Found one : found) {
        if (one.sight() == ClaimWatch.Sight.LIVING) {
          throw ArrayException.refused(livingText(one)).withRemedy(ArrayException.Remedy.OPERATOR);
        }
      }
      if (found.stream().allMatch(one -> one.sight() == ClaimWatch.Sight.SILENT)) {
        return found;
      }
      ClaimWatch.rest(env, "somebody else has the array in use");
    }
  }

  private List<Found> look(List<Place> places) throws IOException {
    List<Found> found = new ArrayList<>();
    IOException failure = null;
    boolean looked = false;
    for (Place place : places) {
      try {
        long asked = watch.now();
        found.addAll(foreign(place, asked, place.read()));
        looked |= !place.leg().isFaulty();
      } catch (IOException e) {
        failure = e;
      }
    }
    if (!looked && failure != null) {
      throw failure;
    }
    return found;
  }

  private List<Found> foreign(Place place, long asked, List<ClaimRead> reads) {
    List<Found> found = new ArrayList<>();
    List<ClaimWatch.Sight> sights = watch.look(place.member().uuid(), asked, reads);
    for (int number = 0; number < reads.size(); number++) {
      if (sights.get(number) != ClaimWatch.Sight.NOTHING) {
        found.add(new Found(place, number, reads.get(number), sights.get(number)));
      }
    }
    return found;
  }

  /**
   * Writes this node's block, and over those of nodes that are gone; stops at one of somebody else
   * that was not there when this node looked, and returns it.
   */
  private Optional<Found> mark(List<Place> places, boolean alone) throws IOException {
    IOException failure = null;
    boolean done = false;
    for (Place place : places) {
      if (!place.leg().receives()) { // what hangs there must keep nobody waiting
        continue;
      }
      try {
        long asked = watch.now();
        List<ClaimRead> reads = place.read();
        Optional<Found> came = rival(foreign(place, asked, reads));
        if (came.isPresent()) {
          return came;
        }
        for (int number = 0; number < reads.size(); number++) {
          ClaimRead read = reads.get(number);
          boolean gone = watch.isForeign(read) || (alone && watch.isHeldByOwn(read));
          if (gone && number != slot) {
            place.write(block(number, ClaimBlock.State.RELEASED), WriteOption.NONE);
          }
        }
        place.write(block(slot, ClaimBlock.State.HELD), WriteOption.NONE);
        place.member().flush();
        marked.add(place.member());
        done = true;
      } catch (IOException e) {
        failure = e;
        failed(place, e);
      }
    }
    if (!done) {
      throw failure;
    }
    return Optional.empty();
  }

  /** Says from now on that this node lives, and looks whether somebody else comes. */
  public void begin() {
    ticks =
        env.repeat("renew the ownership record", Duration.ofMillis(INTERVAL_MILLIS), this::beat);
  }

  /** For a node that comes, and looks whether this one's claims change on its disks. */
  public void hasten() {
    for (int millis = SHORT_MILLIS; millis < INTERVAL_MILLIS; millis += SHORT_MILLIS) {
      Future<?> _ = env.timer().schedule(() -> beat(), millis, TimeUnit.MILLISECONDS);
    }
  }

  /** A member that hangs keeps no other one waiting. */
  private void beat() {
    long _ = counter.incrementAndGet();
    for (Place place : places()) {
      if (place.leg().isFaulty()) {
        marked.remove(place.member()); // what is done to it meanwhile is not this array's affair
      } else if (place.leg().receives() && busy.add(place.member())) {
        start(place);
      }
    }
  }

  /** Reads the claims now: somebody else has changed a member, and may have claimed the array. */
  public void lookNow() {
    for (Place place : places()) {
      if (place.leg().receives() && busy.add(place.member())) {
        beat(place);
      }
    }
  }

  private synchronized void start(Place place) {
    underWay.removeIf(CompletableFuture::isDone);
    if (ended) {
      busy.remove(place.member());
      return;
    }
    try {
      underWay.add(CompletableFuture.runAsync(() -> beat(place), env.io()));
    } catch (RejectedExecutionException | OutOfMemoryError noThread) {
      busy.remove(place.member());
    }
  }

  private void beat(Place place) {
    try {
      long asked = watch.now();
      List<ClaimRead> reads = place.read();
      ClaimRead own = reads.get(slot);
      List<Found> others = foreign(place, asked, reads);
      if (watch.isForeign(own) && marked.contains(place.member())) {
        overrule("%s says: taken by %s".formatted(place.member(), ClaimWatch.who(own)));
        return;
      }
      if (marked.contains(place.member()) && !watch.isHeldByOwn(own)) {
        expected.check(place.leg(), ExpectedDisks.Look.CLOSE);
      }
      boolean unknown = false;
      for (Found other : others) {
        switch (other.sight()) {
          case LIVING -> {
            overrule(livingText(other));
            return;
          }
          case SILENT -> tidy(other);
          case UNKNOWN, NOTHING -> unknown |= other.slot() == slot;
        }
      }
      if (!unknown) { // else a member that came in only now, with what was on it
        place.write(block(slot, ClaimBlock.State.HELD), WriteOption.NONE);
        marked.add(place.member());
      }
      failing.remove(place.member());
    } catch (IOException e) {
      failed(place, e);
    } finally {
      busy.remove(place.member());
    }
  }

  private void tidy(Found other) throws IOException {
    LOG.log(Level.INFO, "{0}: found an obsolete claim by {1}", other.place().member(), who(other));
    if (other.slot() != slot) {
      other.place().write(block(other.slot(), ClaimBlock.State.RELEASED), WriteOption.NONE);
    }
  }

  private void overrule(String reason) {
    synchronized (this) {
      if (ended || overruled) {
        return;
      }
      overruled = true;
    }
    LOG.log(Level.ERROR, "array {0}: {1}", array, reason);
    claimant.overruled(reason);
  }

  private void failed(Place place, IOException e) {
    boolean over = DeviceException.kindOf(e) == IoFailure.CLOSED; // so is the node's part in it
    if (!over && failing.add(place.member())) {
      LOG.log(
          Level.WARNING,
          "{0}: cannot update the ownership record: {1}",
          place.member(),
          e.getMessage());
    }
  }

  /** The node of this slot is dead, and nothing that it wrote counts any more. */
  public void adopted(int dead) {
    for (Place place : places()) {
      if (place.leg().receives() && taken && !overruled) {
        try {
          place.write(block(dead, ClaimBlock.State.RELEASED), WriteOption.NONE);
        } catch (IOException e) {
          failed(place, e);
        }
      }
    }
  }

  /** This node writes nothing more to the array but this: that it does not. */
  public void release() {
    List<CompletableFuture<Void>> last;
    synchronized (this) {
      ended = true;
      last = List.copyOf(underWay);
    }
    if (ticks != null) {
      ticks.cancel(false);
    }
    CompletableFuture<Void> all =
        CompletableFuture.allOf(last.toArray(CompletableFuture<?>[]::new));
    Future<?> limit =
        env.timer()
            .schedule(() -> all.complete(null), LAST_BEATS.toMillis(), TimeUnit.MILLISECONDS);
    all.exceptionally(_ -> null).join(); // a beat without memory, say
    limit.cancel(false);
    if (!taken || overruled) {
      return;
    }
    taken = false;
    for (Place place : places()) {
      boolean hangs = busy.contains(place.member());
      if (marked.contains(place.member()) && place.leg().receives() && !hangs) {
        try {
          place.write(block(slot, ClaimBlock.State.RELEASED), WriteOption.ONLY_DURABLE);
        } catch (IOException e) {
          failed(place, e);
        }
      }
    }
  }

  private List<Place> places() {
    List<Place> places = new ArrayList<>();
    for (Leg leg : members.current().legs()) {
      Optional<ClaimArea> own = areas.claimArea(leg.member()).filter(area -> slot < area.slots());
      own.ifPresent(area -> places.add(new Place(leg, area)));
    }
    return places;
  }

  private ClaimBlock block(int of, ClaimBlock.State state) {
    return new ClaimBlock(
        array,
        of,
        owner,
        state,
        claimant.epoch(),
        INTERVAL_MILLIS,
        counter.get(),
        env.wallClock().millis());
  }

  private static String who(Found found) {
    return ClaimWatch.who(found.read());
  }

  private String livingText(Found found) {
    boolean otherEnsemble =
        ClaimWatch.block(found.read()).filter(b -> b.owner().cluster().isEmpty()).isEmpty();
    return ("%s is in use by %s%s, which is still renewing its claim on the disk; stop it"
            + " there first, because --force does not override an active claim")
        .formatted(
            found.place().member(),
            who(found),
            otherEnsemble ? ", through another ZooKeeper ensemble than this node's" : "");
  }

  private static String silenceText(Found found) {
    String last =
        ClaimWatch.block(found.read())
            .map(block -> ", last at %s by its clock".formatted(time(block)))
            .orElse("");
    return ("%s says that it is in use by %s, not through this node's ZooKeeper ensemble;"
            + " the claim was not renewed for %d s%s. Use the owner's ensemble, or first make"
            + " sure that the owner is stopped: --force takes the array, which destroys data"
            + " if the owner is only paused or disconnected and later resumes")
        .formatted(
            found.place().member(),
            who(found),
            TimeUnit.MILLISECONDS.toSeconds(ClaimWatch.patience(found.read())),
            last);
  }

  private static Instant time(ClaimBlock block) {
    return Instant.ofEpochSecond(block.writtenMillis() / 1000);
  }
}

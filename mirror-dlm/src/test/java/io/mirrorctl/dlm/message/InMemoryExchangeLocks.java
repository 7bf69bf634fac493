package io.mirrorctl.dlm.message;

import io.mirrorctl.dlm.lock.Grant;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOutcome;
import io.mirrorctl.dlm.lock.LockRequest;
import io.mirrorctl.dlm.lock.RunOutcome;
import io.mirrorctl.dlm.lock.ValueBlock;
import io.mirrorctl.dlm.message.BroadcastProtocolLocks.ResourceRequest;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.dlm.store.Bytes;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/**
 * A minimal model of the three exchange locks for the nodes of a simulation. All nodes share one
 * object, which applies each request after a random delay and notifies the nodes after another
 * random delay. Dead nodes are purged some time later, and grants are frozen until every survivor
 * has been notified.
 */
final class InMemoryExchangeLocks {
  /** A lock that is queued or granted. */
  private static final class Entry {
    private final Member owner;
    private Optional<LockMode> held;
    private Optional<LockMode> wanted = Optional.empty();
    private Bytes note = Bytes.EMPTY;

    Entry(Member owner) {
      this.owner = owner;
      this.held = Optional.empty();
    }
  }

  private final Simulation simulation;
  private final Map<String, List<Entry>> entries = new TreeMap<>();
  private final Map<String, ValueBlock> values = new HashMap<>();
  private final Map<Integer, Member> members = new TreeMap<>();
  private final List<Runnable> observers = new ArrayList<>();
  private long commits;
  private long generation = 1;

  InMemoryExchangeLocks(Simulation simulation) {
    this.simulation = simulation;
  }

  private List<Entry> of(String resource) {
    return entries.computeIfAbsent(resource, _ -> new ArrayList<>());
  }

  private ValueBlock valueOf(String resource) {
    return values.getOrDefault(resource, ValueBlock.ZERO);
  }

  /** Registers an observer that is notified after each change of the locks. */
  void onChange(Runnable observer) {
    observers.add(observer);
  }

  long commits() {
    return commits;
  }

  /** Returns the slots of the members that have not been purged. */
  Set<Integer> slots() {
    return members.keySet();
  }

  /** Returns the mode that a slot holds and the mode that it is waiting for. */
  String mode(int slot, String resource) {
    return of(resource).stream()
        .filter(entry -> entry.owner.slot == slot)
        .map(entry ->
            entry.held.map(Enum::name).orElse(entry.wanted.isPresent() ? "" : "-")
                + entry.wanted.map(mode -> "->" + mode).orElse(""))
        .findAny()
        .orElse("-");
  }

  Bytes value(String resource) {
    return valueOf(resource).content();
  }

  private void notifyObservers() {
    List.copyOf(observers).forEach(Runnable::run);
  }

  Member join(SimulatedNode node, int slot) {
    var member = new Member(node, slot);
    members.put(slot, member);
    return member;
  }

  /** Purges a member, which the other members treat as dead from now on. */
  void purge(int slot) {
    Member dead = members.remove(slot);
    if (dead == null) {
      return;
    }
    dead.purged = true;
    generation++;
    commits++;
    for (Member survivor : members.values()) {
      survivor.freeze(slot);
    }
    for (String resource : List.copyOf(entries.keySet())) {
      for (Entry entry : List.copyOf(of(resource))) {
        if (entry.owner == dead) {
          of(resource).remove(entry);
          if (entry.held.filter(mode -> mode.compareTo(LockMode.PW) >= 0).isPresent()) {
            values.put(resource, new ValueBlock(valueOf(resource).content(), false));
          }
        }
      }
      serve(resource);
    }
    notifyObservers();
  }

  private void serve(String resource) {
    if (serve(resource, true)) {
      serve(resource, false);
    }
  }

  private boolean serve(String resource, boolean conversions) {
    for (Entry entry : List.copyOf(of(resource))) {
      if (entry.wanted.isPresent() && entry.held.isPresent() == conversions) {
        if (!isCompatible(resource, entry, entry.wanted.get())) {
          return false;
        }
        entry.held = entry.wanted;
        entry.wanted = Optional.empty();
        entry.owner.granted(resource);
      }
    }
    return true;
  }

  private boolean isCompatible(String resource, Entry own, LockMode mode) {
    return of(resource).stream()
        .filter(entry -> entry != own)
        .flatMap(entry -> entry.held.stream())
        .allMatch(mode::isCompatibleWith);
  }

  private void notifyBlockers(String resource) {
    for (Entry entry : of(resource)) {
      entry.wanted.ifPresent(wanted ->
          of(resource).stream()
              .filter(other -> other != entry)
              .filter(
                  other -> other.held.filter(held -> !held.isCompatibleWith(wanted)).isPresent())
              .forEach(other -> other.owner.blocked(resource)));
    }
  }

  /**
   * A sequence of lock requests from one owner. The remaining requests follow when the queued
   * request is granted.
   */
  private final class Run {
    private final Member owner;
    private final List<ResourceRequest> requests;
    private final List<Grant> grants = new ArrayList<>();
    private final CompletableFuture<RunOutcome> result = new CompletableFuture<>();
    private boolean queued;

    Run(Member owner, List<ResourceRequest> requests) {
      this.owner = owner;
      this.requests = requests;
    }

    boolean touches(String resource) {
      return requests.stream().anyMatch(step -> step.resource().equals(resource));
    }

    void advance() {
      commits++;
      while (grants.size() < requests.size()) {
        ResourceRequest step = requests.get(grants.size());
        LockRequest request = step.request();
        Entry own = owner.entry(step.resource());
        if (!isGrantable(step.resource(), own, request.mode())) {
          if (request.noQueue()) {
            end(new LockOutcome.Busy());
          } else if (own.held.isPresent() && blocksConversion(step.resource(), own)) {
            end(new LockOutcome.Deadlock());
          } else {
            own.wanted = Optional.of(request.mode());
            own.note = request.note();
            of(step.resource()).remove(own);
            of(step.resource()).add(own);
            queued = true;
            break;
          }
          notifyObservers();
          return;
        }
        if (own.held.filter(held -> writes(held, request.mode())).isPresent()) {
          request
              .value()
              .ifPresent(value -> values.put(step.resource(), new ValueBlock(value, true)));
        }
        own.held = Optional.of(request.mode());
        own.note = request.note();
        grant(step.resource());
        serve(step.resource());
      }
      for (String resource : List.copyOf(entries.keySet())) {
        notifyBlockers(resource);
      }
      if (grants.size() == requests.size()) {
        end(new LockOutcome.Granted(grants.getLast()));
      }
      notifyObservers();
    }

    private boolean isGrantable(String resource, Entry own, LockMode mode) {
      boolean queues = of(resource).stream().anyMatch(entry -> entry.wanted.isPresent());
      return mode == LockMode.NL
          || (isCompatible(resource, own, mode) && (own.held.isPresent() || !queues));
    }

    private boolean blocksConversion(String resource, Entry own) {
      return of(resource).stream()
          .filter(entry -> entry != own && entry.held.isPresent())
          .flatMap(entry -> entry.wanted.stream())
          .anyMatch(wanted -> !wanted.isCompatibleWith(own.held.orElseThrow()));
    }

    void grant(String resource) {
      var notes = new HashMap<Integer, Bytes>();
      for (Entry entry : of(resource)) {
        if (entry.owner != owner && entry.note.size() > 0) {
          notes.put(entry.owner.slot, entry.note);
        }
      }
      grants.add(
          new Grant(
              owner.entry(resource).held.orElseThrow(),
              valueOf(resource),
              generation,
              commits,
              notes));
    }

    void end(LockOutcome last) {
      owner.runs.remove(this);
      owner.reply(() -> result.complete(new RunOutcome(grants, last)));
    }

    void cancel() {
      if (queued) {
        queued = false;
        ResourceRequest waiting = requests.get(grants.size());
        Entry own = owner.entry(waiting.resource());
        own.wanted = Optional.empty();
        if (own.held.isEmpty()) {
          of(waiting.resource()).remove(own);
        }
        serve(waiting.resource());
      }
      end(new LockOutcome.Cancelled());
      notifyObservers();
    }
  }

  private static boolean writes(LockMode held, LockMode wanted) {
    return held == LockMode.EX || (held == LockMode.PW && wanted != LockMode.EX);
  }

  /** One node's view of the locks. */
  final class Member implements BroadcastProtocolLocks {
    private final SimulatedNode node;
    private final int slot;
    private final List<Run> runs = new ArrayList<>();
    private final List<Runnable> deferred = new ArrayList<>();
    private int frozen;
    private boolean purged;
    private String ownAck = "";
    private Runnable ackWanted = () -> {};
    private Consumer<Integer> died = _ -> {};
    private Runnable prep = () -> {};
    private Runnable done = () -> {};
    private Consumer<List<ResourceRequest>> beforeRun = _ -> {};
    private long deliverAtNanos;

    private Member(SimulatedNode node, int slot) {
      this.node = node;
      this.slot = slot;
    }

    void listen(BroadcastChannel channel) {
      ownAck = channel.ownAck();
      ackWanted = channel::onAckRequested;
      prep = () -> channel.prep(generation);
      died = dead -> channel.slot(dead, dead, generation);
      done = () -> channel.done(generation);
    }

    /** Registers an observer that sees each sequence of requests before it takes effect. */
    void beforeRun(Consumer<List<ResourceRequest>> observer) {
      beforeRun = observer;
    }

    private Entry entry(String resource) {
      return of(resource).stream()
          .filter(entry -> entry.owner == this)
          .findAny()
          .orElseGet(() -> {
            var entry = new Entry(this);
            of(resource).add(entry);
            return entry;
          });
    }

    @Override
    public int slot() {
      return slot;
    }

    @Override
    public Set<Integer> members() {
      return Set.copyOf(members.keySet());
    }

    @Override
    public CompletableFuture<ValueBlock> read(String resource) {
      var result = new CompletableFuture<ValueBlock>();
      submit(() -> {
        ValueBlock value = valueOf(resource);
        reply(() -> result.complete(value));
      });
      return result;
    }

    @Override
    public CompletableFuture<RunOutcome> run(List<ResourceRequest> requests) {
      var run = new Run(this, requests);
      for (Run other : runs) {
        for (ResourceRequest step : requests) {
          if (other.touches(step.resource())) {
            throw new IllegalStateException(
                "slot %d asks for %s while %s is under way"
                    .formatted(slot, requests, other.requests));
          }
        }
      }
      runs.add(run);
      beforeRun.accept(requests);
      submit(() -> {
        if (runs.contains(run)) {
          run.advance();
        }
      });
      return run.result;
    }

    /** Schedules the change that this node's request makes to the locks when it arrives. */
    private void submit(Runnable change) {
      if (node.isRunning()) {
        simulation.after(
            delay(),
            () -> {
              if (purged) {
                return;
              }
              if (frozen > 0) {
                deferred.add(change);
              } else {
                change.run();
              }
            });
      }
    }

    private void granted(String resource) {
      for (Run run : List.copyOf(runs)) {
        if (run.queued && run.requests.get(run.grants.size()).resource().equals(resource)) {
          run.queued = false;
          run.grant(resource);
          // The grant is in effect. The node is notified and makes the next commit.
          if (run.grants.size() == run.requests.size()) {
            run.end(new LockOutcome.Granted(run.grants.getLast()));
          } else {
            deliver(() ->
                submit(() -> {
                  if (runs.contains(run)) {
                    run.advance();
                  }
                }));
          }
        }
      }
    }

    private void blocked(String resource) {
      if (resource.equals(ownAck)) {
        deliver(ackWanted);
      }
    }

    private void reply(Runnable notification) {
      deliver(notification);
    }

    private void deliver(Runnable notification) {
      if (frozen > 0) {
        deferred.add(() -> deliver(notification));
        return;
      }
      deliverAtNanos = Math.max(deliverAtNanos + 1, simulation.nanos() + delay().toNanos());
      simulation.after(
          Duration.ofNanos(deliverAtNanos - simulation.nanos()),
          () -> node.loop().execute(notification));
    }

    private void freeze(int dead) {
      frozen++;
      simulation.after(delay(), () -> node.loop().execute(prep));
      simulation.after(
          delay().plusMillis(5),
          () ->
              node.loop()
                  .execute(() -> {
                    died.accept(dead);
                    frozen--;
                    done.run();
                    if (frozen == 0) {
                      var late = List.copyOf(deferred);
                      deferred.clear();
                      late.forEach(Runnable::run);
                    }
                  }));
    }

    @Override
    public void cancel(String resource) {
      for (Run run : List.copyOf(runs)) {
        if (run.touches(resource) && frozen > 0) {
          run.cancel();
        } else if (run.touches(resource)) {
          submit(() -> {
            if (runs.contains(run)) {
              run.cancel();
            }
          });
        }
      }
    }

    @Override
    public CompletableFuture<Set<Integer>> blockingSlots() {
      var slots = new TreeSet<Integer>();
      for (String resource : List.copyOf(entries.keySet())) {
        entry(resource)
            .wanted
            .ifPresent(wanted ->
                of(resource).stream()
                    .filter(other -> other.owner != this)
                    .filter(other ->
                        other.held.filter(held -> !held.isCompatibleWith(wanted)).isPresent())
                    .forEach(other -> slots.add(other.owner.slot)));
      }
      return CompletableFuture.completedFuture(slots);
    }

    @Override
    public CompletableFuture<Void> release() {
      var result = new CompletableFuture<Void>();
      submit(() -> {
        commits++;
        for (String resource : List.copyOf(entries.keySet())) {
          of(resource).removeIf(entry -> entry.owner == this);
          serve(resource);
        }
        reply(() -> result.complete(null));
        notifyObservers();
      });
      return result;
    }

    private Duration delay() {
      return Duration.ofNanos(simulation.random().nextLong(1_000, 2_000_000));
    }
  }
}

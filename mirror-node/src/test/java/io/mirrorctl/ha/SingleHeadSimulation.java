package io.mirrorctl.ha;

import com.google.common.collect.ImmutableMap;
import com.google.common.collect.ImmutableSet;
import com.google.errorprone.annotations.FormatMethod;
import com.google.errorprone.annotations.FormatString;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.protocol.TargetPort;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecord.Cause;
import io.mirrorctl.scsi.state.LunRecord.Change;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import io.mirrorctl.scsi.state.LunRecordStore;
import io.mirrorctl.scsi.state.NexusSession;
import io.mirrorctl.scsi.state.Registrant;
import io.mirrorctl.scsi.state.Reservations;
import io.mirrorctl.scsi.state.VolatileLunState;
import java.io.IOException;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.Optional;
import java.util.SplittableRandom;

/**
 * A seeded simulation of a single node that serves a LUN. Initiators write, register, preempt each
 * other and reserve the LUN for a session. Meanwhile the disk is slow, the store fails, and the
 * process is killed, mostly while it saves. The simulation throws if an invariant is violated.
 */
final class SingleHeadSimulation {
  private static final int INITIATORS = 4;
  private static final Duration FAULT_PERIOD = Duration.ofSeconds(90);
  private static final Duration RECOVERY_PERIOD = Duration.ofMinutes(1);

  private final Simulation simulation;
  private final SplittableRandom random;
  private final SimulatedArray array;

  /** The persistent record, which survives the process. */
  private Optional<LunRecord> stored = Optional.of(LunRecord.initial(SimulatedHead.IDENTITY));

  /** The registrations as initiators know them. */
  private Reservations answered = Reservations.NONE;

  /**
   * The record of a change that is being saved and has not been acknowledged. It may or may not be
   * in effect after a kill.
   */
  private Optional<LunRecord> inDoubt = Optional.empty();

  /** Whether fault injection has stopped, and whether all injected faults have ended. */
  private boolean ending;

  private boolean calm;
  private long processes;
  private long sessions;
  private int writes;
  private int changes;
  private int holds;

  /**
   * Creates a run.
   *
   * @param calm whether no faults are injected, in which case no request may be refused
   */
  SingleHeadSimulation(long seed, boolean calm) {
    this.calm = calm;
    simulation = new Simulation(seed);
    random = simulation.random();
    array = new SimulatedArray(simulation);
  }

  void run() {
    start();
    simulation.run(FAULT_PERIOD);
    ending = true;
    simulation.run(RECOVERY_PERIOD);
    calm = true;
    writes = 0;
    changes = 0;
    holds = 0;
    boolean goesOn =
        simulation.runUntil(() -> writes > 0 && changes > 0 && holds > 0, RECOVERY_PERIOD);
    if (!goesOn) {
      throw failure("%d writes, %d changes and %d holds in the end", writes, changes, holds);
    }
  }

  @FormatMethod
  private AssertionError failure(@FormatString String message, Object... args) {
    return new AssertionError("%s: %s".formatted(simulation, message.formatted(args)));
  }

  /** Fails the run if the condition is false, regardless of the calling thread. */
  @FormatMethod
  private void check(boolean isTrue, @FormatString String message, Object... args) {
    if (!isTrue) {
      AssertionError found = failure(message, args);
      simulation.after(
          Duration.ZERO,
          () -> {
            throw found;
          });
    }
  }

  private Duration below(int millis) {
    return Duration.ofMillis(random.nextInt(millis));
  }

  private boolean shouldInjectFault(int onceIn) {
    return !calm && !ending && random.nextInt(onceIn) == 0;
  }

  private void start() {
    var head = new Head(++processes);
    head.env.io().execute(head::serve);
  }

  /** One process of the node, with its connection to the store. */
  private final class Head implements LunRecordStore {
    private final long number;
    private final SimulatedNode node;
    private final Env env;
    private LunRecordAccessor state;

    /** Whether the last save failed. The next save, which rolls it back, always succeeds. */
    private boolean failed;

    private boolean killed;

    Head(long number) {
      this.number = number;
      this.node = simulation.node("alone" + number);
      this.env = node.threadedEnv();
    }

    private void kill() {
      if (!killed) {
        killed = true;
        node.kill();
        array.fence(number); // The next process gets the disks once no request is in flight.
        simulation.after(below(3000), SingleHeadSimulation.this::start);
      }
    }

    @Override
    public Optional<LunRecord> load() {
      return stored;
    }

    @Override
    public void save(LunRecord record) throws IOException {
      boolean undoes = failed;
      failed = !undoes && shouldInjectFault(8);
      if (!undoes) {
        inDoubt = Optional.of(record);
      }
      if (shouldInjectFault(15)) {
        simulation.after(below(12), this::kill);
      }
      sleep(below(5));
      if (!failed || random.nextBoolean()) {
        stored = Optional.of(record);
      }
      sleep(below(5));
      if (failed) {
        throw new IOException("no space left");
      }
    }

    private void sleep(Duration time) {
      try {
        env.sleep(time);
      } catch (InterruptedException e) {
        throw new AssertionError(e);
      }
    }

    void serve() {
      try {
        state = LunRecordAccessor.open(this, SimulatedHead.IDENTITY, env);
      } catch (IOException e) {
        throw new AssertionError(e);
      }
      LunRecord first = state.record();
      check(
          first.reservations().equals(answered)
              || inDoubt.map(LunRecord::reservations).equals(Optional.of(first.reservations())),
          "the node starts with %s, and initiators know %s",
          first.reservations(),
          answered);
      check(
          first.volatileState().equals(VolatileLunState.NONE),
          "a hold outlasts its process: %s",
          first);
      answered = first.reservations();
      inDoubt = Optional.empty();
      state.addListener(this::changed);
      for (int i = 0; i < INITIATORS; i++) {
        int initiator = i;
        env.io().execute(() -> work(initiator));
      }
    }

    /** Records a version that initiators may observe from now on. */
    private void changed(LunRecord old, LunRecord now) {
      check(
          now.version() == old.version() + 1,
          "it hears of version %d after %d",
          now.version(),
          old.version());
      if (!now.reservations().equals(old.reservations())) {
        check(array.inFlight().isEmpty(), "%s is under way in a change", array.inFlight());
        answered = now.reservations();
      }
    }

    private void work(int initiator) {
      while (true) {
        try {
          switch (random.nextInt(10)) {
            case 0 -> changeKeys(initiator, Cause.REGISTER);
            case 1 -> changeKeys(initiator, Cause.PREEMPT);
            case 2 -> hold(initiator);
            default -> write(initiator);
          }
          if (shouldInjectFault(1000)) {
            simulation.after(Duration.ZERO, this::kill);
          }
        } catch (ScsiStatusException e) {
          check(!calm, "it refuses without a cause: %s", e.getMessage());
        } catch (IOException | InterruptedException e) {
          throw new AssertionError(e);
        }
        sleep(below(200));
      }
    }

    private void write(int initiator)
        throws ScsiStatusException, InterruptedException, IOException {
      Reservations before = answered;
      LunRecord record = state.enter();
      try {
        check(
            record.reservations().generation() >= before.generation(),
            "it answers by %s, and %s was answered before",
            record.reservations(),
            before);
        if (record.reservations().isRegistered(registrant(initiator))) {
          Duration takes = below(shouldInjectFault(100) ? 40_000 : 20);
          Await.uninterruptibly(array.write(node, number, record.version(), takes), "writing");
          writes++;
        }
      } finally {
        state.leave();
      }
    }

    /** Registers or preempts an initiator. */
    private void changeKeys(int initiator, Cause cause)
        throws ScsiStatusException, InterruptedException {
      var why =
          new Change(cause, Optional.of(new NexusSession(registrant(initiator), 0, ++sessions)));
      boolean registers = cause == Cause.REGISTER;
      try {
        var _ =
            state.change(why, now -> now.with(withKey(now.reservations(), initiator, registers)));
        changes++;
      } finally {
        inDoubt = inDoubt.filter(record -> !record.change().equals(why));
      }
    }

    /**
     * Simulates a session that reserves the LUN for a while, unless another session holds it, and
     * then ends.
     */
    private void hold(int initiator) throws ScsiStatusException, InterruptedException {
      var session = new NexusSession(registrant(initiator), 0, ++sessions);
      var held = new VolatileLunState(Optional.of(session), ImmutableSet.of(), Optional.empty());
      var _ =
          state.change(
              new Change(Cause.HOLD, Optional.of(session)),
              record -> record.volatileState().reserved().isEmpty() ? record.with(held) : record);
      sleep(below(300));
      if (state.record().volatileState().equals(held)) {
        holds++;
      }
      check(state.onSessionEnded(session).isDone(), "the end of a session waits");
      check(!state.record().volatileState().equals(held), "a hold outlasts its session");
    }
  }

  private static Registrant registrant(int initiator) {
    return new Registrant(
        new InitiatorPort("iqn.2026-01.org.example:i" + initiator, initiator),
        new TargetPort("iqn.2026-01.org.example:disks", 1));
  }

  private static Reservations withKey(Reservations old, int initiator, boolean registered) {
    if (old.isRegistered(registrant(initiator)) == registered) {
      return old;
    }
    var keys = new LinkedHashMap<>(old.keys());
    if (registered) {
      keys.put(registrant(initiator), 1L + initiator);
    } else {
      keys.remove(registrant(initiator));
    }
    return new Reservations(old.generation() + 1, ImmutableMap.copyOf(keys), Optional.empty());
  }
}

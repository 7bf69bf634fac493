package io.mirrorctl.attach.failover;

import com.google.common.base.Ticker;
import io.mirrorctl.attach.failover.ActionSequence.Action;
import io.mirrorctl.attach.failover.GuardedServices.Fault;
import io.mirrorctl.attach.failover.GuardedServices.Snapshot;
import io.mirrorctl.attach.failover.GuardedServices.StartResult;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.host.SystemdUnit;
import java.io.IOException;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * Starts units, and decides whether they have started. A unit that waits for an automatic restart
 * has not.
 *
 * <p>Threading: the controller's thread.
 */
record ServiceStarter(GuardedServices units, Ticker clock, Env env) {
  /** How long units must stay up. systemd counts a simple service as started once it has forked. */
  private static final Duration SETTLING = Duration.ofSeconds(1);

  /** The time after its first failure at which a unit gets no further automatic restart. */
  static final Duration RESTART_LIMIT = Duration.ofSeconds(30);

  /** Makes one attempt to start a unit, and returns whether it has succeeded. */
  boolean startOnce(String unit, Action action) throws IOException {
    return attempt(unit, action) == StartResult.DONE;
  }

  private StartResult attempt(String unit, Action action) throws IOException {
    action.check();
    return action.await(Await.start(env::ioWhenPossible, () -> units.start(unit)));
  }

  /** Starts services in order, and waits until they stay up. */
  Optional<Fault> start(List<String> names, Action action) throws IOException {
    for (String name : names) {
      Optional<Fault> fault =
          switch (attempt(name, action)) {
            case DONE -> Optional.empty();
            case PENDING -> settle(action);
            case FAILED -> Optional.of(Fault.of(name, "did not start"));
          };
      if (fault.isPresent()) {
        return fault;
      }
    }
    return names.isEmpty() ? Optional.empty() : settle(action);
  }

  private Optional<Fault> settle(Action action) throws IOException {
    Map<String, Long> failedSince = new HashMap<>();
    for (Snapshot before = units.snapshot(); ; ) {
      action.pause(SETTLING);
      Snapshot now = units.snapshot();
      Optional<Fault> fault = units.findFailure(now);
      if (fault.isPresent()) {
        return fault;
      }
      boolean isSettled = true;
      for (int i = 0; i < now.services().size(); i++) {
        SystemdUnit unit = now.services().get(i);
        if (units.isOccasionalJob(unit) || isSteady(before.services().get(i), unit)) {
          continue;
        }
        isSettled = false;
        long since = failedSince.computeIfAbsent(unit.name(), _ -> clock.read());
        if (awaitsRestart(unit) && clock.read() - since >= RESTART_LIMIT.toNanos()) {
          return Optional.of(Fault.of(unit.name(), "did not start"));
        }
      }
      if (isSettled) {
        return Optional.empty();
      }
      before = now;
    }
  }

  private static boolean isSteady(SystemdUnit before, SystemdUnit now) {
    return !awaitsRestart(now)
        && before.restarts() == now.restarts()
        && (now.restarts() == 0 || now.isDown() || (before.isActive() && now.isActive()));
  }

  private static boolean awaitsRestart(SystemdUnit unit) {
    return unit.get("SubState").contains("auto-restart");
  }
}

package io.mirrorctl.cli.command.watch;

import com.google.common.collect.Maps;
import io.mirrorctl.cli.command.watch.Incident.Entry;
import io.mirrorctl.cli.command.watch.Incident.State;
import io.mirrorctl.node.daemon.AlertView;
import io.mirrorctl.node.daemon.AlertView.Finding;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.health.NodeHealthMonitor;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.function.LongSupplier;

/**
 * The rules that turn findings into one alert and one all-clear for each incident. An incident
 * consists of the findings that one alert reports for the first time, and of later findings that
 * continue them. It ends with its last finding, even if a warning of another incident remains.
 *
 * <p>Every monitor adds its findings to the shared {@link Incident} as soon as it has them. When no
 * new finding has arrived for a delay, one monitor claims the record by compare-and-set, runs its
 * hook, and only then marks the findings as reported. A claim that is not released expires. A
 * monitor that cannot reach the record applies the same rules to its own copy, and merges that copy
 * later. Every failure therefore causes a duplicate rather than a lost alert.
 *
 * <p>Each monitor measures all times on its own clock, from when it first saw a state.
 *
 * <p>Threading: one thread at a time.
 */
final class IncidentTracker {
  /** How long a problem must last to count, as for the log of a node. */
  private static final long SETTLE_MILLIS = 2_000;

  /** How long a health report may take to reach the other nodes. */
  private static final long REPORT_LAG_MILLIS = 5_000;

  /** How often the wait before the next attempt of a failing hook doubles. */
  private static final int MAX_DOUBLINGS = 4;

  /** The effects of the tracker. Both methods may block. */
  interface Port {
    /** Replaces the record if it has the expected text. Returns false if that is not certain. */
    boolean replace(String expected, String text) throws InterruptedException;

    /** Runs the hook, and returns whether it succeeded. */
    boolean deliver(Message message) throws InterruptedException;
  }

  /** What a hook is given. */
  sealed interface Message {}

  /**
   * An alert.
   *
   * @param fresh the current findings that have not been reported before
   * @param ended the findings that have not been reported before and have already ended
   * @param known the current findings that an earlier alert has reported
   */
  record Alert(List<Finding> fresh, List<Finding> ended, List<Finding> known) implements Message {}

  /**
   * The end of one or more incidents.
   *
   * @param openings the headlines of their first alerts
   * @param remaining the current findings, which belong to other incidents
   */
  record AllClear(List<String> openings, List<Finding> remaining) implements Message {}

  private final String self;
  private final long delay;
  private final long claimLimit;
  private final Port port;
  private final LongSupplier clock;

  /** The record as it was last read or written. {@link #own} differs by the unsaved changes. */
  private Incident saved = Incident.NONE;

  private Incident own = Incident.NONE;
  private final Stopwatches present = new Stopwatches();
  private final Stopwatches unexplained = new Stopwatches();
  private final Stopwatches unsent = new Stopwatches();
  private final Stopwatches absent = new Stopwatches();
  private final Stopwatches absentAndSettled = new Stopwatches();
  private final Stopwatches claimed = new Stopwatches();
  private final Map<String, Entry> occurrences = new HashMap<>();
  private long now;
  private long savedMillis;
  private long transitionEndMillis;
  private long retryMillis;
  private int failures;
  private long claims;

  /**
   * Creates a tracker.
   *
   * @param self a name that no other monitor has, and no earlier run of this one
   * @param delay how long findings are collected, and how long they must stay away to have ended
   * @param hookTimeout the time after which a hook is killed
   */
  IncidentTracker(
      String self, Duration delay, Duration hookTimeout, Port port, LongSupplier clock) {
    this.self = self + "/";
    this.delay = delay.toMillis();
    this.claimLimit = hookTimeout.plus(delay).toMillis();
    this.port = port;
    this.clock = clock;
    this.now = clock.getAsLong();
    this.savedMillis = now;
    this.transitionEndMillis = now;
    this.retryMillis = now;
  }

  /** Adds a finding that an event has revealed. The entry must be unsent. */
  void onOccurrence(String key, Entry entry) {
    occurrences.merge(key, entry, (first, next) -> first.state() == State.PENDING ? first : next);
  }

  /** Returns whether an alert of the current incident has reported the finding. */
  boolean isReported(String key) {
    Entry entry = own.entries().get(key);
    return entry != null && !isUnsent(entry);
  }

  /** Notes that a node or a disk server starts or stops, which causes brief problems. */
  void onTransition() {
    transitionEndMillis = clock.getAsLong() + 2 * delay;
  }

  /**
   * Applies the rules once, and runs the hook if a message is due.
   *
   * @param view the node's view, or empty if the node does not respond
   * @param findings all current findings, including those of the monitor itself
   */
  void step(Optional<AlertView> view, Collection<Finding> findings) throws InterruptedException {
    now = clock.getAsLong();
    Map<String, Finding> current = new TreeMap<>();
    findings.forEach(finding -> current.put(finding.key(), finding));
    Optional<String> record = view.flatMap(AlertView::record);
    record.ifPresent(this::rebase);

    Map<String, Entry> entries = new TreeMap<>(own.entries());
    admit(current, entries);
    dismiss(view, current.keySet(), entries);
    own = new Incident(entries, own.openings(), own.claim());

    boolean isAlone = now - savedMillis >= delay;
    boolean isDue = isAlertDue() || (view.isPresent() && isAllClearDue(current));
    boolean sends = isDue && !isClaimed() && now >= retryMillis;
    boolean isSaved = record.isPresent() && save(record.get(), sends);
    if (isSaved ? sends : isAlone && isDue && now >= retryMillis) {
      send(current, view);
    }
  }

  /** Applies this monitor's unsaved changes to the record as it is stored now. */
  private void rebase(String text) {
    Optional<Incident> decoded = Incident.decode(text);
    // A record that has been lost is restored from this monitor's copy.
    Incident base = decoded.isPresent() ? saved : Incident.NONE;
    Incident stored = decoded.orElse(Incident.NONE);
    Map<String, Entry> entries = new TreeMap<>(stored.entries());
    own.entries()
        .forEach((key, entry) -> {
          if (!entry.equals(base.entries().get(key))) {
            entries.merge(key, entry, IncidentTracker::furthest);
          }
        });
    base.entries()
        .forEach((key, entry) -> {
          if (!own.entries().containsKey(key)) {
            entries.remove(key, entry);
          }
        });
    Map<String, String> openings = new TreeMap<>(stored.openings());
    Maps.difference(base.openings(), own.openings()).entriesOnlyOnLeft().forEach(openings::remove);
    own.openings()
        .forEach((name, opening) -> {
          // Another monitor may have ended an incident to which this one has added a finding.
          if (!base.openings().containsKey(name) || hasEntries(name, entries)) {
            openings.putIfAbsent(name, opening);
          }
        });
    saved = stored;
    own = new Incident(entries, openings, stored.claim().startsWith(self) ? "" : stored.claim());
    claimed.run(Set.of(own.claim()));
  }

  private static Entry furthest(Entry stored, Entry changed) {
    boolean keepsStored =
        changed.state().isUnsent() && stored.state().compareTo(changed.state()) >= 0;
    return keepsStored ? stored : changed;
  }

  /** Adds the new findings to the entries. */
  private void admit(Map<String, Finding> current, Map<String, Entry> entries) {
    present.run(current.keySet());
    unexplained.run(Maps.filterValues(current, finding -> !finding.deferred()).keySet());
    current.forEach((key, finding) -> {
      Entry entry = entries.get(key);
      if (entry == null && present.millis(key) >= SETTLE_MILLIS && !isWaiting(finding)) {
        entries.put(key, new Entry(State.TENTATIVE, finding, false));
      } else if (entry != null
          && entry.state() == State.REPORTED_AS_ENDED
          && present.millis(key) >= delay) {
        entries.put(key, new Entry(State.PENDING, finding, false));
      }
    });
    occurrences.forEach((key, entry) -> {
      entries.merge(key, entry, IncidentTracker::furthest);
      if (!entry.notice()) {
        absent.reset(key);
        absentAndSettled.reset(key);
      }
    });
    occurrences.clear();
  }

  /** Returns whether a current finding may still be a step of an operator's work. */
  private boolean isWaiting(Finding finding) {
    long age = present.millis(finding.key());
    // The problem and what explains it can end together, but be reported one after the other.
    return age < NodeHealthMonitor.PLANNED_WORK_LIMIT.toMillis()
        && unexplained.millis(finding.key()) < Math.min(age, REPORT_LAG_MILLIS);
  }

  /** Removes the entries that have ended and need no alert. */
  private void dismiss(Optional<AlertView> view, Set<String> current, Map<String, Entry> entries) {
    List<String> gone = entries.keySet().stream().filter(key -> !current.contains(key)).toList();
    absent.run(gone);
    absentAndSettled.run(view.filter(AlertView::settled).isPresent() ? gone : List.of());
    entries.entrySet().removeIf(one -> isObsolete(one.getKey(), one.getValue(), view.isPresent()));
    unsent.run(entries.keySet().stream().filter(key -> isUnsent(entries.get(key))).toList());
  }

  private boolean isObsolete(String key, Entry entry, boolean hasView) {
    return switch (entry.state()) {
      case TENTATIVE -> now < transitionEndMillis && absent.millis(key) >= REPORT_LAG_MILLIS;
      case PENDING -> false;
      case REPORTED, REPORTED_AS_ENDED ->
          entry.notice()
              ? absent.millis(key) >= delay
              : absentAndSettled.millis(key) >= delay
                  || (hasView
                      && absent.millis(key) >= NodeHealthMonitor.PLANNED_WORK_LIMIT.toMillis());
    };
  }

  private boolean isAlertDue() {
    List<Long> ages = unsent.all();
    boolean mayBeExplained =
        now < transitionEndMillis
            && own.entries().values().stream().noneMatch(entry -> entry.state() == State.PENDING);
    return ages.stream().anyMatch(age -> age >= 2 * delay)
        || (!ages.isEmpty() && !mayBeExplained && ages.stream().allMatch(age -> age >= delay));
  }

  /**
   * Returns whether an incident has ended, and only known warnings remain. Incidents that end at
   * about the same time share an all-clear.
   */
  private boolean isAllClearDue(Map<String, Finding> current) {
    return !endedIncidents().isEmpty()
        && unsent.all().isEmpty()
        && own.entries().entrySet().stream()
            .allMatch(one -> one.getValue().notice() || current.containsKey(one.getKey()))
        && current.values().stream()
            .allMatch(finding ->
                finding.severity() != Severity.CRITICAL
                    && (isReported(finding.key()) || isWaiting(finding)));
  }

  private Map<String, String> endedIncidents() {
    return Maps.filterKeys(own.openings(), name -> !hasEntries(name, own.entries()));
  }

  private static boolean hasEntries(String incident, Map<String, Entry> entries) {
    return entries.values().stream()
        .anyMatch(
            entry -> !entry.notice() && !isUnsent(entry) && entry.incident().equals(incident));
  }

  private boolean isClaimed() {
    return !own.claim().isEmpty() && claimed.millis(own.claim()) < claimLimit;
  }

  /** Stores this monitor's copy, and returns whether the record now equals it. */
  private boolean save(String expected, boolean withClaim) throws InterruptedException {
    Incident next = own;
    if (withClaim) {
      // If the hook fails, a later reboot must not explain away what was due.
      Map<String, Entry> entries = new TreeMap<>(own.entries());
      entries.replaceAll((_, entry) -> isUnsent(entry) ? entry.with(State.PENDING) : entry);
      next = new Incident(entries, own.openings(), self + ++claims);
    }
    if (!next.equals(saved) && !port.replace(expected, next.encode())) {
      return false;
    }
    saved = next;
    own = next;
    savedMillis = now;
    return true;
  }

  private void send(Map<String, Finding> current, Optional<AlertView> view)
      throws InterruptedException {
    boolean isAlert = !unsent.all().isEmpty();
    Message message =
        isAlert
            ? ContinuedFindings.fold(
                alert(current, view.isPresent()), view.map(AlertView::pools).orElse(Map.of()))
            : new AllClear(List.copyOf(endedIncidents().values()), List.copyOf(current.values()));
    boolean delivered = port.deliver(message);
    Map<String, Entry> entries = new TreeMap<>(own.entries());
    Map<String, String> openings = new TreeMap<>(own.openings());
    if (delivered && !isAlert) {
      openings.keySet().removeAll(endedIncidents().keySet());
    }
    Optional<String> incident = view.flatMap(_ -> supersededIncident(current));
    for (var one : entries.entrySet()) {
      String key = one.getKey();
      Entry entry = one.getValue();
      if (isUnsent(entry)) {
        State sent = current.containsKey(key) ? State.REPORTED : State.REPORTED_AS_ENDED;
        one.setValue(entry.with(delivered ? sent : State.PENDING));
        if (delivered && !entry.notice()) {
          incident = incident.or(() -> Optional.of(unusedName(key)));
          String name = continuedIncident(key, current).orElse(incident.get());
          one.setValue(one.getValue().in(name));
          openings.putIfAbsent(name, AlertEvents.opening((Alert) message));
        }
      }
    }
    own = new Incident(entries, openings, own.claim());
    // The next step releases the claim, so another monitor can try its hook in the meantime.
    failures = delivered ? 0 : Math.min(failures + 1, MAX_DOUBLINGS);
    retryMillis = clock.getAsLong() + (delivered ? 0 : delay << failures);
  }

  /** Returns a name for a new incident, which is derived from the key of one of its findings. */
  private String unusedName(String key) {
    return own.openings().containsKey(key) ? unusedName(key + "+") : key;
  }

  /**
   * Returns an incident whose findings have all ended while new ones arrived. Its fault has
   * probably taken another form, as when an unresponsive disk is failed, so an all-clear would
   * mislead.
   */
  private Optional<String> supersededIncident(Map<String, Finding> current) {
    Map<String, Entry> lasting = Maps.filterKeys(own.entries(), current::containsKey);
    return own.openings().keySet().stream().filter(name -> !hasEntries(name, lasting)).findFirst();
  }

  /** Returns the incident of the reported finding that has caused or preceded a new one. */
  private Optional<String> continuedIncident(String key, Map<String, Finding> current) {
    String cause = Optional.ofNullable(current.get(key)).map(Finding::cause).orElse("");
    return own.entries().entrySet().stream()
        .filter(one -> !isUnsent(one.getValue()))
        .filter(one -> one.getKey().equals(cause) || key.startsWith(one.getKey() + "|"))
        .map(one -> one.getValue().incident())
        .findFirst();
  }

  private Alert alert(Map<String, Finding> current, boolean hasView) {
    var alert = new Alert(new ArrayList<>(), new ArrayList<>(), new ArrayList<>());
    own.entries()
        .forEach((key, entry) -> {
          Finding finding = current.get(key);
          if (finding != null) {
            (isUnsent(entry) ? alert.fresh() : alert.known()).add(finding);
          } else if (isUnsent(entry)) {
            String text = entry.text().isEmpty() ? key : entry.text();
            (hasView && !entry.notice() ? alert.ended() : alert.fresh())
                .add(new Finding(key, entry.severity(), entry.array(), text));
          }
        });
    return alert;
  }

  private static boolean isUnsent(Entry entry) {
    return entry.state().isUnsent();
  }

  /** Measures for how long each key has continuously been in some state. */
  private final class Stopwatches {
    private final Map<String, Long> since = new HashMap<>();

    /** Starts the stopwatches of the given keys unless they are running, and resets all others. */
    void run(Collection<String> keys) {
      since.keySet().retainAll(Set.copyOf(keys));
      keys.forEach(key -> since.putIfAbsent(key, now));
    }

    void reset(String key) {
      since.remove(key);
    }

    /** Returns the elapsed time, or -1 if the stopwatch is not running. */
    long millis(String key) {
      Long start = since.get(key);
      return start == null ? -1 : now - start;
    }

    List<Long> all() {
      return since.values().stream().map(start -> now - start).toList();
    }
  }
}

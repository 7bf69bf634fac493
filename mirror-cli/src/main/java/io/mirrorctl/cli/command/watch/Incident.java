package io.mirrorctl.cli.command.watch;

import static java.util.Comparator.naturalOrder;
import static java.util.Objects.requireNonNull;

import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonSetter;
import com.fasterxml.jackson.annotation.Nulls;
import com.google.common.collect.ImmutableSortedMap;
import io.mirrorctl.node.daemon.AlertView.Finding;
import io.mirrorctl.node.daemon.Severity;
import java.util.Collections;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import tools.jackson.core.JacksonException;
import tools.jackson.databind.json.JsonMapper;

/**
 * The record that the monitors with the same hook share: what has been found, what has been
 * reported, and who is running the hook. See docs/reference/formats.md.
 *
 * @param entries the findings, by key
 * @param opening one of the openings, or an empty string if there is none. Monitors of 0.6 know
 *     only this value, and drop the openings and the incidents of the entries when they write the
 *     record. All that has been reported then forms one incident, whose name is empty
 * @param claim a token of the monitor that is running the hook, or an empty string
 * @param openings the headline of the first alert of each incident that is owed an all-clear, by
 *     the name of the incident
 */
record Incident(
    int version,
    Map<String, Entry> entries,
    String opening,
    String claim,
    @JsonInclude(JsonInclude.Include.NON_EMPTY) @JsonSetter(nulls = Nulls.AS_EMPTY)
        Map<String, String> openings) {
  private static final int VERSION = 1;
  static final Incident NONE = new Incident(Map.of(), Map.of(), "");

  /** The size that still fits into a request when JSON has escaped it once more. */
  private static final int MAX_CHARS = 28_000;

  /** How far a finding has come. */
  enum State {
    /** It will be reported, unless it ends and a node that starts or stops explains it. */
    TENTATIVE,
    /** It will be reported. */
    PENDING,
    /** It was reported as a current problem. */
    REPORTED,
    /** It had already ended when it was reported. */
    REPORTED_AS_ENDED;

    boolean isUnsent() {
      return this == TENTATIVE || this == PENDING;
    }
  }

  /**
   * A finding in the record.
   *
   * @param text the description, which is dropped once it has been sent
   * @param notice whether this is a single occurrence, which has no end and thus no all-clear
   * @param incident the name of the incident that a reported finding belongs to
   */
  record Entry(
      State state,
      Severity severity,
      String array,
      String text,
      boolean notice,
      @JsonInclude(JsonInclude.Include.NON_EMPTY) @JsonSetter(nulls = Nulls.AS_EMPTY)
          String incident) {
    private static final int MAX_TEXT = 600;

    Entry {
      requireNonNull(state);
      requireNonNull(severity);
      requireNonNull(array);
      text = text.length() > MAX_TEXT ? text.substring(0, MAX_TEXT - 3) + "..." : text;
    }

    Entry(State state, Finding finding, boolean notice) {
      this(state, finding.severity(), finding.array(), finding.text(), notice, "");
    }

    Entry with(State next) {
      return new Entry(next, severity, array, next.isUnsent() ? text : "", notice, incident);
    }

    Entry in(String name) {
      return new Entry(state, severity, array, text, notice, name);
    }
  }

  Incident {
    entries = Collections.unmodifiableMap(new TreeMap<>(Map.copyOf(entries)));
    requireNonNull(opening);
    requireNonNull(claim);
    openings =
        ImmutableSortedMap.copyOf(
            openings.isEmpty() && !opening.isEmpty() ? Map.of("", opening) : openings);
  }

  Incident(Map<String, Entry> entries, Map<String, String> openings, String claim) {
    this(
        VERSION,
        entries,
        openings.values().stream().min(naturalOrder()).orElse(""),
        claim,
        openings);
  }

  /**
   * Encodes the record. If it would be too large to store, the descriptions are omitted, and the
   * incidents are merged.
   */
  String encode() {
    String text = JsonMapper.shared().writeValueAsString(this);
    if (text.length() <= MAX_CHARS) {
      return text;
    }
    Map<String, Entry> brief = new TreeMap<>(entries);
    brief.replaceAll((_, e) -> new Entry(e.state(), e.severity(), e.array(), "", e.notice(), ""));
    return JsonMapper.shared()
        .writeValueAsString(new Incident(VERSION, brief, opening, claim, Map.of()));
  }

  /** Decodes a record. Returns empty if the text is empty, damaged or of another version. */
  static Optional<Incident> decode(String text) {
    try {
      return Optional.ofNullable(JsonMapper.shared().readValue(text, Incident.class))
          .filter(incident -> incident.version() == VERSION);
    } catch (JacksonException _) {
      return Optional.empty();
    }
  }
}

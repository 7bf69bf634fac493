package io.mirrorctl.cli.command.watch;

import static java.util.Objects.requireNonNull;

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
 * @param opening the beginning of the first alert, or an empty string if no all-clear is owed
 * @param claim a token of the monitor that is running the hook, or an empty string
 */
record Incident(int version, Map<String, Entry> entries, String opening, String claim) {
  private static final int VERSION = 1;
  static final Incident NONE = new Incident(Map.of(), "", "");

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
   */
  record Entry(State state, Severity severity, String array, String text, boolean notice) {
    private static final int MAX_TEXT = 600;

    Entry {
      requireNonNull(state);
      requireNonNull(severity);
      requireNonNull(array);
      text = text.length() > MAX_TEXT ? text.substring(0, MAX_TEXT - 3) + "..." : text;
    }

    Entry(State state, Finding finding, boolean notice) {
      this(state, finding.severity(), finding.array(), finding.text(), notice);
    }

    Entry with(State next) {
      return new Entry(next, severity, array, next.isUnsent() ? text : "", notice);
    }
  }

  Incident {
    entries = Collections.unmodifiableMap(new TreeMap<>(Map.copyOf(entries)));
    requireNonNull(opening);
    requireNonNull(claim);
  }

  Incident(Map<String, Entry> entries, String opening, String claim) {
    this(VERSION, entries, opening, claim);
  }

  /** Encodes the record. The descriptions are omitted if it would be too large to store. */
  String encode() {
    String text = JsonMapper.shared().writeValueAsString(this);
    if (text.length() <= MAX_CHARS) {
      return text;
    }
    Map<String, Entry> brief = new TreeMap<>(entries);
    brief.replaceAll((_, e) -> new Entry(e.state(), e.severity(), e.array(), "", e.notice()));
    return JsonMapper.shared().writeValueAsString(new Incident(brief, opening, claim));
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

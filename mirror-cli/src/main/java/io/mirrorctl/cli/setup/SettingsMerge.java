package io.mirrorctl.cli.setup;

import static com.google.common.base.Preconditions.checkArgument;
import static java.util.Objects.requireNonNull;
import static java.util.stream.Collectors.joining;

import com.google.common.base.Splitter;
import com.google.common.collect.Sets;
import io.mirrorctl.cli.setup.SettingsSyntax.Value;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * A three-way merge of one configuration file. It applies the difference between two generated
 * texts to a text that the operator has edited, and leaves all other characters alone.
 *
 * <p>In a list, the merge adds and removes only the entries of {@code setup}. A single value that
 * both sides have changed is a conflict. Repeating a merge changes nothing, so an interrupted run
 * can be repeated. An invalid text causes an {@link IllegalArgumentException}.
 */
final class SettingsMerge {
  private static final Set<String> LISTENERS =
      Set.of("nbd", "iscsi", "http", "interlink", "--nbd", "--http");

  /** Without an entry, these lists admit every client. */
  private static final Set<String> ACCESS_LISTS = Set.of("allow", "--allow");

  /** The syntax of an address that includes all addresses of the host. */
  private static final Pattern WILDCARD = Pattern.compile("(?:|0\\.0\\.0\\.0|\\[::])(:\\d+)");

  private final SettingsSyntax syntax;
  private final List<String> conflicts = new ArrayList<>();
  private final List<String> notes = new ArrayList<>();
  private String text;

  SettingsMerge(SettingsSyntax syntax, String before, String after, String edited) {
    this.syntax = syntax;
    this.text = edited;
    Map<String, List<Value>> old = syntax.parse(before);
    Map<String, List<Value>> wanted = syntax.parse(after);
    for (String key : Sets.union(wanted.keySet(), old.keySet())) {
      List<Value> from = old.getOrDefault(key, List.of());
      List<Value> to = wanted.getOrDefault(key, List.of());
      if (syntax.isList(key)) {
        mergeList(key, from, to);
      } else {
        mergeSingle(key, from, to);
      }
    }
    if (!syntax.parse(edited).getOrDefault("allow", List.of()).isEmpty()
        && values("allow").isEmpty()) {
      checkNoOpenListener("nbd");
      if (values("iscsi-allow").isEmpty()) {
        checkNoOpenListener("iscsi");
      }
    }
  }

  /** The operator's listeners have relied on the list that a host loses with its cluster. */
  private void checkNoOpenListener(String key) {
    for (Value own : values(key)) {
      if (!own.meaning().startsWith("unix:")) {
        conflicts.add(
            "without the cluster's hosts in allow, every address could connect to %s '%s', so delete that listener, or add its clients to allow"
                .formatted(key, own.meaning()));
      }
    }
  }

  String text() {
    return text;
  }

  /** Returns what the operator has to change before the merge can succeed. */
  List<String> conflicts() {
    return conflicts;
  }

  /** Returns the values of the operator that replace those of setup, and the moved listeners. */
  List<String> notes() {
    return notes;
  }

  private List<Value> values(String key) {
    return syntax.parse(text).getOrDefault(key, List.of());
  }

  private void mergeSingle(String key, List<Value> from, List<Value> to) {
    List<Value> own = values(key);
    if (isSame(own, to)) {
      return;
    }
    if (isSame(from, to)) {
      notes.add("keeps %s, although setup would use %s".formatted(show(key, own), show(key, to)));
    } else if (!isSame(own, from)) {
      conflicts.add("it has %s, but needs %s".formatted(show(key, own), show(key, to)));
    } else if (to.isEmpty()) {
      own.forEach(_ -> apply(key, syntax.remove(text, key, values(key).getLast())));
    } else if (own.isEmpty()) {
      apply(key, syntax.add(text, key, to.getLast().source()));
    } else {
      apply(key, syntax.replace(text, own.getLast(), to.getLast().source()));
    }
  }

  /** Compares the values that apply. The order of ZooKeeper's servers has no meaning. */
  private static boolean isSame(List<Value> one, List<Value> other) {
    return (one.isEmpty() || other.isEmpty())
        ? one.isEmpty() == other.isEmpty()
        : parts(one.getLast()).equals(parts(other.getLast()));
  }

  private static Set<String> parts(Value value) {
    return Set.copyOf(Splitter.on(',').trimResults().splitToList(value.meaning()));
  }

  private static String show(String key, List<Value> values) {
    return values.isEmpty() ? "no " + key : "%s '%s'".formatted(key, values.getLast().meaning());
  }

  private void mergeList(String key, List<Value> from, List<Value> to) {
    if (ACCESS_LISTS.contains(key) && !from.isEmpty() && values(key).isEmpty()) {
      notes.add("has no %s, so every address may connect".formatted(key));
      return;
    }
    List<Value> added = new ArrayList<>(without(without(to, from), values(key)));
    added.removeIf(value -> LISTENERS.contains(key) && hasWildcardFor(key, value));
    List<Value> removed = without(from, to);
    for (int i = values(key).size() - 1; i >= 0; i--) {
      Value own = values(key).get(i);
      if (!contains(removed, own)) {
        continue;
      }
      if (!added.isEmpty()) {
        apply(key, syntax.replace(text, own, added.removeLast().source()));
      } else if (ACCESS_LISTS.contains(key) && !to.isEmpty() && values(key).size() == 1) {
        conflicts.add(
            "%s lists only %s, which is no longer a host of the cluster, and needs %s"
                .formatted(
                    key, own.meaning(), to.stream().map(Value::meaning).collect(joining(", "))));
      } else {
        apply(key, syntax.remove(text, key, own));
      }
    }
    added.forEach(value -> apply(key, syntax.add(text, key, value.source())));
  }

  /** A second listener on the port of a wildcard address would keep the service from starting. */
  private boolean hasWildcardFor(String key, Value address) {
    return values(key).stream()
        .map(own -> WILDCARD.matcher(own.meaning()))
        .anyMatch(own -> own.matches() && address.meaning().endsWith(own.group(1)));
  }

  private static List<Value> without(List<Value> values, List<Value> others) {
    return values.stream().filter(value -> !contains(others, value)).toList();
  }

  private static boolean contains(List<Value> values, Value value) {
    return values.stream().anyMatch(one -> one.meaning().equals(value.meaning()));
  }

  /** Moves the operator's listeners from an address that the host has lost to its current one. */
  void moveListeners(String lost, String current) {
    Pattern address = Pattern.compile("\\[?" + Pattern.quote(lost) + "]?(:\\d+)?");
    for (String key : Sets.intersection(syntax.parse(text).keySet(), LISTENERS)) {
      for (int i = values(key).size() - 1; i >= 0; i--) {
        Value own = values(key).get(i);
        Matcher found = address.matcher(own.meaning());
        if (found.matches()) {
          String moved =
              (current.contains(":") ? "[" + current + "]" : current)
                  + (found.group(1) == null ? "" : found.group(1));
          String source = key.startsWith("-") ? key + "=" + moved : '"' + moved + '"';
          apply(
              key,
              values(key).stream().anyMatch(one -> one.meaning().equals(moved))
                  ? syntax.remove(text, key, own)
                  : syntax.replace(text, own, source));
          notes.add("now has %s '%s' instead of '%s'".formatted(key, moved, own.meaning()));
        }
      }
    }
  }

  /** Accepts an edit, unless an unusual layout has made it affect another key. */
  private void apply(String key, String next) {
    checkArgument(
        otherSettings(next, key).equals(otherSettings(text, key)),
        "setup cannot change %s in this layout; write the key on a line of its own",
        key);
    text = next;
  }

  private Map<String, List<String>> otherSettings(String source, String key) {
    Map<String, List<Value>> all = syntax.parse(source);
    Map<String, List<String>> others = new LinkedHashMap<>();
    for (String other : Sets.difference(all.keySet(), Set.of(key))) {
      others.put(other, requireNonNull(all.get(other)).stream().map(Value::meaning).toList());
    }
    return others;
  }
}

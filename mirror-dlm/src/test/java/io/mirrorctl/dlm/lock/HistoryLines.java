package io.mirrorctl.dlm.lock;

import com.google.common.base.Splitter;
import io.mirrorctl.dlm.lock.History.Detail;
import io.mirrorctl.dlm.lock.History.Event;
import java.util.EnumSet;
import java.util.List;
import java.util.Set;
import java.util.stream.Collectors;

/** Encodes events as lines of text, for transfer between processes. */
final class HistoryLines {
  private static final char TAB = '\t';
  private static final Splitter FIELDS = Splitter.on(TAB);

  private HistoryLines() {}

  static String line(Event event) {
    String what =
        switch (event.detail()) {
          case Detail.Requested(String resource, Set<LockMode> modes, long written) ->
              join(
                  "asked",
                  resource,
                  modes.stream().map(LockMode::name).collect(Collectors.joining(" ")),
                  written);
          case Detail.Granted g ->
              join(
                  "granted",
                  g.resource(),
                  g.mode(),
                  g.value(),
                  g.valid(),
                  g.generation(),
                  g.version(),
                  g.wrote());
          case Detail.Settled(String resource) -> join("settled", resource);
          case Detail.Released(String resource) -> join("released", resource);
          case Detail.Blocking(String resource) -> join("blocking", resource);
          case Detail.Callback(String text, long generation) -> join("callback", text, generation);
          case Detail.Lease(long until) -> join("lease", until);
          case Detail.Terminated _ -> "over";
        };
    return join(event.time(), event.node(), what);
  }

  private static String join(Object... fields) {
    StringBuilder line = new StringBuilder();
    for (Object field : fields) {
      line.append(line.isEmpty() ? "" : TAB).append(field);
    }
    return line.toString();
  }

  static Event event(String line) {
    List<String> f = FIELDS.splitToList(line);
    Detail what =
        switch (f.get(2)) {
          case "asked" -> new Detail.Requested(f.get(3), modes(f.get(4)), Long.parseLong(f.get(5)));
          case "granted" ->
              new Detail.Granted(
                  f.get(3),
                  LockMode.valueOf(f.get(4)),
                  Long.parseLong(f.get(5)),
                  Boolean.parseBoolean(f.get(6)),
                  Long.parseLong(f.get(7)),
                  Long.parseLong(f.get(8)),
                  Boolean.parseBoolean(f.get(9)));
          case "settled" -> new Detail.Settled(f.get(3));
          case "released" -> new Detail.Released(f.get(3));
          case "blocking" -> new Detail.Blocking(f.get(3));
          case "callback" -> new Detail.Callback(f.get(3), Long.parseLong(f.get(4)));
          case "lease" -> new Detail.Lease(Long.parseLong(f.get(3)));
          case "over" -> new Detail.Terminated();
          default -> throw new IllegalArgumentException(line);
        };
    return new Event(Long.parseLong(f.get(0)), f.get(1), what);
  }

  private static Set<LockMode> modes(String names) {
    return Splitter.on(' ')
        .splitToStream(names)
        .map(LockMode::valueOf)
        .collect(Collectors.toCollection(() -> EnumSet.noneOf(LockMode.class)));
  }
}

package io.mirrorctl.cli.command;

import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.Severity;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.ObjectMapper;
import tools.jackson.dataformat.yaml.YAMLMapper;

/** The metric queries of the Grafana dashboard and the alerts under {@code packaging}. */
public final class MetricQueries {
  private static final Path PACKAGING = Path.of("../packaging");
  private static final Pattern SELECTOR = Pattern.compile("(mirrorctl_[a-z_]+)(\\{[^}]*})?");
  private static final Pattern MATCHER = Pattern.compile("([a-z_]+)(?:=|=~|!=|!~)\"([^\"]*)\"");
  private static final Pattern GROUPING = Pattern.compile("(?:by|on|ignoring) ?\\(([^)]*)\\)");
  private static final Pattern TEMPLATE_LABEL =
      Pattern.compile("\\{\\{ ?(?:\\$labels\\.)?([a-z_]+) ?}}");

  /** The labels that Prometheus adds to everything that it scrapes, or generates itself. */
  private static final Set<String> PROMETHEUS = Set.of("instance", "job", "le");

  private MetricQueries() {}

  /**
   * Returns the metrics, labels and label values that are queried but do not exist.
   *
   * @param metrics the metrics as a node exports them
   */
  public static Set<String> missing(String metrics) throws IOException {
    Set<String> missing = new TreeSet<>();
    for (JsonNode queryNode : queryNodes()) {
      String query = queryNode.get("expr").asString();
      List<MatchResult> selectors = SELECTOR.matcher(query).results().toList();
      List<String> samples = new ArrayList<>();
      for (MatchResult selector : selectors) {
        List<String> own = samples(metrics, selector.group(1));
        samples.addAll(own);
        if (own.isEmpty()) {
          missing.add(selector.group(1));
        } else if (selector.group(2) != null) {
          MATCHER
              .matcher(selector.group(2))
              .results()
              .flatMap(MetricQueries::requiredLabels)
              .filter(label -> own.stream().noneMatch(sample -> sample.contains(label)))
              .forEach(label -> missing.add(selector.group(1) + " with " + label));
        }
      }
      Stream.concat(
              GROUPING
                  .matcher(query)
                  .results()
                  .flatMap(labels -> Stream.of(labels.group(1).split(", *"))),
              TEMPLATE_LABEL.matcher(queryNode.toString()).results().map(label -> label.group(1)))
          .filter(label -> !selectors.isEmpty() && !PROMETHEUS.contains(label))
          .filter(label -> samples.stream().noneMatch(s -> s.contains(label + "=\"")))
          .forEach(label -> missing.add("%s in %s".formatted(label, query)));
    }
    return missing;
  }

  /** Returns everything that contains a query: the targets of panels, and the alerts. */
  private static List<JsonNode> queryNodes() throws IOException {
    JsonNode dashboard = new ObjectMapper().readTree(read("grafana/mirrorctl.json"));
    JsonNode alerts = new YAMLMapper().readTree(read("prometheus/alerts.yml"));
    List<JsonNode> all = new ArrayList<>(dashboard.findParents("expr"));
    all.addAll(alerts.findParents("expr"));
    return all;
  }

  private static String read(String file) throws IOException {
    return Files.readString(PACKAGING.resolve(file));
  }

  private static List<String> samples(String metrics, String name) {
    if (name.equals("mirrorctl_problem")) {
      // A series exists only during its problem. HealthRig compares these labels with those of a
      // node.
      return Stream.of(ProblemCode.values())
          .flatMap(code ->
              Stream.of(code.severity(), Severity.INFO)
                  .map(severity -> problem("", code.toString(), severity.toString(), "")))
          .toList();
    }
    return metrics
        .lines()
        .filter(line -> line.startsWith(name + "{") || line.startsWith(name + " "))
        .toList();
  }

  /**
   * Returns the label in the form that samples use, once for each value that may match, or with any
   * value if the user chooses it.
   */
  private static Stream<String> requiredLabels(MatchResult matcher) {
    String label = matcher.group(1) + "=\"";
    if (PROMETHEUS.contains(matcher.group(1))) {
      return Stream.of();
    }
    return matcher.group(2).startsWith("$")
        ? Stream.of(label)
        : Stream.of(matcher.group(2).split("\\|")).map(value -> label + value + '"');
  }

  /** Returns the series of a problem, as a node exports it. */
  static String problem(String array, String code, String severity, String subject) {
    return "mirrorctl_problem{array=\"%s\",code=\"%s\",severity=\"%s\",subject=\"%s\"}"
        .formatted(array, code, severity, subject);
  }
}

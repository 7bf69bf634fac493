package io.mirrorctl.cli.command;

import io.mirrorctl.node.daemon.HttpAddress;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandlers;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Set;
import java.util.TreeSet;
import java.util.regex.Pattern;

/** Test helpers that read a process's HTTP endpoints. */
public final class Http {
  private Http() {}

  public static HttpResponse<String> get(HttpAddress address, String path)
      throws IOException, InterruptedException {
    try (HttpClient client = HttpClient.newHttpClient()) {
      return client.send(
          HttpRequest.newBuilder(URI.create("http://%s%s".formatted(address, path))).build(),
          BodyHandlers.ofString());
    }
  }

  /** Returns the value of the only sample that begins with the given text. */
  public static double value(String metrics, String sample) {
    return metrics
        .lines()
        .filter(line -> line.startsWith(sample + " "))
        .mapToDouble(line -> Double.parseDouble(line.substring(sample.length() + 1)))
        .reduce((_, _) -> {
          throw new AssertionError("more than one " + sample);
        })
        .orElseThrow(() -> new AssertionError("no %s in%n%s".formatted(sample, metrics)));
  }

  /** Returns the names of all metrics. */
  public static Set<String> names(String metrics) {
    Set<String> names = new TreeSet<>();
    metrics
        .lines()
        .filter(line -> line.startsWith("# TYPE "))
        .forEach(line -> names.add(line.substring("# TYPE ".length(), line.lastIndexOf(' '))));
    return names;
  }

  /** Returns the metric names with the given prefix that docs/reference/metrics.md lists. */
  public static Set<String> documented(String prefix) throws IOException {
    Set<String> names = new TreeSet<>();
    Pattern.compile("`(%s[a-z_]+)`".formatted(prefix))
        .matcher(Files.readString(Path.of("../docs/reference/metrics.md")))
        .results()
        .forEach(found -> names.add(found.group(1)));
    return names;
  }
}

package io.mirrorctl.cli.output;

import java.util.List;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;
import tools.jackson.databind.node.ArrayNode;
import tools.jackson.databind.node.JsonNodeFactory;
import tools.jackson.databind.node.ObjectNode;

/** A renderer that prints reports as JSON. */
final class JsonRenderer {
  private static final JsonNodeFactory NODES = JsonNodeFactory.instance;

  private JsonRenderer() {}

  static String render(List<CommandOutputReport> reports) {
    JsonNode node = reports.size() == 1 ? object(reports.getFirst()) : array(reports);
    return JsonMapper.shared().writerWithDefaultPrettyPrinter().writeValueAsString(node) + "\n";
  }

  /** Converts a report to a JSON object. */
  private static ObjectNode object(CommandOutputReport report) {
    ObjectNode node = NODES.objectNode();
    for (CommandOutputReport.Part part : report.parts()) {
      if (!part.key().isEmpty()) {
        node.set(part.key(), value(part));
      }
    }
    return node;
  }

  private static ArrayNode array(List<CommandOutputReport> reports) {
    ArrayNode array = NODES.arrayNode();
    reports.forEach(report -> array.add(object(report)));
    return array;
  }

  private static JsonNode value(CommandOutputReport.Part part) {
    return switch (part) {
      case CommandOutputReport.Field field -> value(field.value());
      case CommandOutputReport.Group group -> object(group.report());
      case CommandOutputReport.Items items -> array(items.reports());
      case CommandOutputReport.Line _ -> NODES.nullNode();
    };
  }

  private static JsonNode value(Object value) {
    return switch (value) {
      case null -> NODES.nullNode();
      case Boolean b -> NODES.booleanNode(b);
      case Integer i -> NODES.numberNode(i);
      case Long l -> NODES.numberNode(l);
      case Double d -> NODES.numberNode(d);
      case List<?> list -> {
        ArrayNode array = NODES.arrayNode();
        list.forEach(element -> array.add(value(element)));
        yield array;
      }
      default -> NODES.stringNode(value.toString());
    };
  }
}

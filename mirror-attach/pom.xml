<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>io.mirrorctl</groupId>
    <artifactId>mirrorctl-parent</artifactId>
    <version>0.7.0</version>
  </parent>
  <artifactId>mirror-attach</artifactId>
  <name>mirror-attach</name>
  <description>The daemon that presents an array as a block device of the host</description>

  <properties>
    <module.name>io.mirrorctl.attach</module.name>
    <test.slowForks>3</test.slowForks>
  </properties>

  <dependencies>
    <dependency>
      <groupId>io.mirrorctl</groupId>
      <artifactId>mirror-node</artifactId>
    </dependency>
    <dependency>
      <groupId>io.mirrorctl</groupId>
      <artifactId>mirror-simulation</artifactId>
      <scope>test</scope>
    </dependency>
  </dependencies>

  <profiles>
    <profile>
      <!-- With -Dmaven.test.skip, the test jars are not built. -->
      <id>tests</id>
      <activation>
        <property>
          <name>!maven.test.skip</name>
        </property>
      </activation>
      <dependencies>
        <dependency>
          <groupId>io.mirrorctl</groupId>
          <artifactId>mirror-core</artifactId>
          <type>test-jar</type>
          <scope>test</scope>
        </dependency>
        <dependency>
          <groupId>io.mirrorctl</groupId>
          <artifactId>mirror-protocols</artifactId>
          <type>test-jar</type>
          <scope>test</scope>
        </dependency>
      </dependencies>
    </profile>
  </profiles>
</project>

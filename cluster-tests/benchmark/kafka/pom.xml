<?xml version="1.0" encoding="UTF-8"?>
<!-- The libraries of the Kafka broker and of its load generator. Maven only downloads them. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>hikyaku</groupId>
  <artifactId>benchmark</artifactId>
  <version>0</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka_2.13</artifactId>
      <version>${kafka.version}</version>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-simple</artifactId>
      <!-- The version of the slf4j-api that Kafka uses. -->
      <version>1.7.36</version>
    </dependency>
  </dependencies>
</project>
